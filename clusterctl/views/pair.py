"""Tells how far a cluster of two servers is from surviving the loss of either."""

from collections.abc import Collection
from dataclasses import dataclass
from enum import StrEnum

from clusterctl.views.stored import StoredRecords
from reconciler.decide.actions import Advice
from reconciler.decide.fencing.drills import levels_proven
from reconciler.decide.pair.shot import fork_advice
from reconciler.decide.records.maintenance import CLUSTER, pause_name
from reconciler.decide.records.pair import FEATURE, Vote
from specs.rules.proof_rules import groups_without_proof
from specs.spec_set import SpecSet


class PairState(StrEnum):
    """How far a pair is protected.

    ARMED means that either server can be rebooted or drilled. PROTECTED means that either may also
    fail, because the other can fence it without the store.
    """

    UNPROTECTED = "unprotected"
    ARMED = "armed"
    PROTECTED = "protected"
    FORKED = "forked"


@dataclass(frozen=True, slots=True)
class Protection:
    """The state of a cluster of two servers, and the first step that is missing."""

    state: PairState
    missing: Advice | None = None

    def to_json(self) -> dict[str, str]:
        missing = self.missing or Advice("", "")
        return {"state": self.state.value, "reason": missing.text, "next": missing.next_command}


def protection(specs: SpecSet, records: StoredRecords) -> Protection | None:
    """Return how far the cluster is protected as a pair; None unless it has two servers."""
    spare = records.spare
    if spare is None or not spare.member:
        if len(specs.servers) != 2:
            return None
        adding = Advice("the spare member is being added to the store", "clusterctl doctor")
        if spare is not None and spare.joining:
            text = f"the pair was ended for the join of {spare.joining}, which has not finished"
            adding = Advice(text, f"on {spare.joining}: journalctl -u clusterctl-etcd")
        return Protection(
            PairState.UNPROTECTED, why_no_spare(specs, records, specs.servers) or adding
        )
    votes = {name: vote for name, vote in records.pair.items() if vote.member == spare.member}
    for name in spare.servers:
        if (vote := votes.get(name)) is not None and vote.fork:
            return Protection(PairState.FORKED, fork_advice(vote.fork))
    # A server that is away is the reason why the other one has the vote.
    for name in sorted(spare.servers, key=lambda server: server in records.sessions):
        if (missing := _why_unarmed(name, votes.get(name), records)) is not None:
            return Protection(PairState.UNPROTECTED, missing)
    for name in spare.servers:
        drill, identity = records.drills.get(name), records.identities.get(name)
        if not levels_proven(specs.servers.get(name), drill, identity):
            text = f"no fence device of {name} has passed a drill"
            first = f"fence drill {name}" if name in records.cordons else f"drain {name}"
            peer = spare.partner(name, spare.store_id)
            first = f"undrain {peer}" if peer in records.cordons else first
            return Protection(PairState.ARMED, Advice(text, f"clusterctl {first}"))
    if pause_name(CLUSTER) in records.pauses:
        text = "no server is fenced automatically in maintenance mode"
        return Protection(PairState.ARMED, Advice(text, "clusterctl resume"))
    return Protection(PairState.PROTECTED)


def _why_unarmed(name: str, vote: Vote | None, records: StoredRecords) -> Advice | None:
    session, look = records.sessions.get(name), f"clusterctl describe server/{name}"
    if session is None or vote is None or vote.boot_id != session.boot_id:
        return Advice(f"{name} is not online", look)
    if vote.spare_problem:
        return Advice(f"{name} cannot start the spare member: {vote.spare_problem}", look)
    if vote.holds:
        return Advice(f"{name} has the spare vote, so the store depends on {name}", look)
    if not vote.armed:
        return Advice(f"{name} cannot take the spare vote yet", look)
    if not vote.spare_ready:
        return Advice(f"{name} is filling its copy of the spare member", look)
    return None


def why_no_spare(specs: SpecSet, records: StoredRecords, voters: Collection[str]) -> Advice | None:
    """Explain why the spare member must not be added to these two members; None if it may."""
    if records.spare is None or not records.spare.wanted:
        return Advice("this cluster was not set up as a pair", "clusterctl cluster pair")
    if set(voters) != set(specs.servers):
        text = "the Server objects and the store's members are not the same two servers"
        return Advice(text, "clusterctl get servers")
    for name, server in sorted(specs.servers.items()):
        session = records.sessions.get(name)
        if server.spec.witness:
            return Advice(f"{name} is a witness", "clusterctl get servers")
        if server.spec.fencing is None:
            return Advice(f"{name} has no fence device", "clusterctl explain server.fencing")
        if session is None:
            return Advice(f"{name} is not online", f"clusterctl describe server/{name}")
        if FEATURE not in session.features:
            return Advice(f"the agent of {name} is too old for a pair", "clusterctl version --all")
    if groups := groups_without_proof(specs):
        text = f"group {groups[0]} accepts the proof `expired` or `none`, which a pair cannot offer"
        return Advice(text, f"clusterctl edit group/{groups[0]}")
    return None
