"""Prints the role of a group on each of its servers."""

from collections.abc import Sequence

from clusterctl.language import translated
from clusterctl.text.style import Style
from clusterctl.text.table import clean, table
from clusterctl.views.group_model import InstanceView


def roles_cell(instances: Sequence[InstanceView], style: Style) -> str:
    """Return a table cell such as `● n1 primary  ● n2 replica`."""
    marks = (style.mark(one.state, f"{one.server} {translated(one.word)}") for one in instances)
    return "  ".join(marks) or "-"


def instance_lines(instances: Sequence[InstanceView], style: Style) -> list[str]:
    """Return a table with each server's role, promotion score and reason."""
    rows = [
        (
            one.server,
            style.mark(one.state, one.word),
            clean(one.score or "-"),
            translated(clean(one.reason)) or "-",
        )
        for one in instances
    ]
    return table(("SERVER", "INSTANCE", "SCORE", "REASON"), rows)
