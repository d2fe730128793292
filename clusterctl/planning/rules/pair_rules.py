"""Refuses proofs that rest on time alone in a pair, where each server may outlive the other."""

from collections.abc import Iterator

from clusterctl.planning.rules.rule import Change
from specs.errors import SpecErrors, SpecProblem
from specs.rules.proof_rules import TIME_PROOFS, why_no_pair
from specs.spec_set import ObjectRef


def check_pair(change: Change) -> Iterator[SpecProblem]:
    """Raise `SpecErrors` for such proofs in changed groups, and warn if two servers are no pair."""
    specs, spare = change.proposal.new, change.records.spare
    has_two = len(specs.servers) == 2
    if spare is None or not (spare.wanted or spare.member):
        if has_two and specs.cluster is not None and not why_no_pair(specs):
            item = specs.objects[ObjectRef("Cluster", specs.cluster.metadata.name)]
            text = "the two servers are not set up as a pair, so no failover happens"
            text += "; next: clusterctl cluster pair"
            yield item.problem(("metadata", "name"), text, "W0601")
        return
    # Two servers with fence devices become a pair within seconds of this change.
    if not (spare.member or (has_two and all(s.spec.fencing for s in specs.servers.values()))):
        return
    errors = [
        specs.objects[ObjectRef("Group", name)].problem(
            ("spec", "proofs", number),
            f"a pair cannot offer the proof {proof!r}: its survivor continues only after a fence "
            "or a confirmation; remove the proof, or add a witness first",
            "E0503",
        )
        for name, group in sorted(specs.groups.items())
        for number, proof in enumerate(group.spec.proofs)
        if proof in TIME_PROOFS and f"Group/{name}" in change.proposal.texts
    ]
    if errors:
        raise SpecErrors(*errors)
