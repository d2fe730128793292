"""Refuses a cluster that exceeds the supported size; see docs/reference/limits.md."""

from collections.abc import Iterator

from specs.errors import SpecProblem
from specs.spec_set import SpecSet

LIMITS = {"Server": 250, "Group": 10_000, "Resource": 30_000, "Monitor": 30_000}


def check_size(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield one problem for each kind with too many objects, located at the first excess object."""
    for kind, limit in LIMITS.items():
        found = [item for ref, item in specs.objects.items() if ref.kind == kind]
        if len(found) > limit:
            text = f"found {len(found)} {kind.lower()}s, but the limit is {limit}"
            yield found[limit].problem(
                ("metadata", "name"), f"{text}: use several clusters", "E0290"
            )
