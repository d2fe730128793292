"""Reports the servers' warnings about changed resources, other than missing prerequisites."""

from collections.abc import Iterator

from clusterctl.planning.rules.rule import Change
from clusterctl.views.readiness import merged_warnings
from reconciler.decide.local.user_ids import groups_with_files, mismatches
from specs.errors import SpecProblem
from specs.spec_set import ObjectRef


def check_findings(change: Change) -> Iterator[SpecProblem]:
    """Yield the servers' warnings, and the users whose numeric IDs differ between them."""
    specs, answers = change.proposal.new, change.survey.findings
    with_files = groups_with_files(specs.resources.values())
    for resource in change.survey.resources:
        name, group = resource.metadata.name, resource.spec.group
        item = specs.objects[ObjectRef("Resource", name)]
        servers = [one for one in specs.eligible_servers(group) if name in answers.get(one, {})]
        found = {server: answers[server][name] for server in servers}
        for warning in merged_warnings({server: one.warnings for server, one in found.items()}):
            yield item.problem(("spec",), warning.text, "W0645", at="key")
        if group in with_files:
            for server in servers[1:]:
                first = servers[0]
                for lack in mismatches(server, found[server].facts, first, found[first].facts):
                    yield item.problem(("spec",), f"{lack.name}: {lack.detail}", "W0646", at="key")
