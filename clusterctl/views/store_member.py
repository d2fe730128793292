"""Lists the outdated etcd settings that `cluster refresh` would change, for `doctor`."""

from reconciler.decide.records.member_facts import MemberFacts
from specs.cluster import Timing


def outdated(member: MemberFacts, timing: Timing | None) -> list[str]:
    """Return the reasons why the member needs a rolling restart, if any."""
    reasons = []
    timers = member.heartbeat_ms, member.election_ms
    if timing is not None and timers != (timing.etcd_heartbeat_ms, timing.etcd_election_ms):
        reasons.append(f"etcd's timers do not match the timing profile {timing.profile}")
    if not set(member.addresses) <= set(member.peer_addresses):
        reasons.append("etcd uses only one network")
    if not member.members_only:
        reasons.append("etcd's peer port is not restricted to the store's members")
    if not member.bounds_memory:
        reasons.append("etcd's memory use is not limited")
    if member.restart_due:
        reasons.append("etcd needs a restart")
    return reasons
