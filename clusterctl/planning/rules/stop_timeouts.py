"""Warns of a `stopTimeout` that the resource's last stop would have exceeded."""

from collections.abc import Iterator

from clusterctl.planning.rules.rule import Change
from specs.errors import SpecProblem
from specs.instances import plain_name
from specs.spec_set import ObjectRef


def check_stop_timeouts(change: Change) -> Iterator[SpecProblem]:
    specs, took_s = change.proposal.new, dict[str, float]()
    for report in change.records.group_status.values():
        for one in report.resources:
            name = plain_name(one.name)
            took_s[name] = max(took_s.get(name, 0.0), (one.stop_ms or 0.0) / 1000)
    for name, resource in specs.resources.items():
        ref = ObjectRef("Resource", name)
        limit_s = resource.spec.stop_timeout  # None in types that ask their unit or agent
        if str(ref) in change.proposal.texts and limit_s and took_s.get(name, 0.0) > limit_s:
            text = (
                f"the resource's last stop took {took_s[name]:.1f} s; a stop that times out "
                "resets the server"
            )
            yield specs.objects[ref].problem(("spec", "stopTimeout"), text, "W0652")
