"""Tells whether clients can reach a floating address on a server, from the servers' `LinkReport`s.

A server is cut off if its link is down, or if it has lost all its peers on the address's network.
The loss of its peers is blamed on the server only in two cases: one of those peers still has
contact with another server on that network, or several peers are lost and no servers have contact
there.
"""

from collections.abc import Mapping
from enum import Enum, auto

from reconciler.decide.memo import memoized
from reconciler.decide.records.links import Contact, LinkReport
from reconciler.decide.servers.membership import session_of
from reconciler.decide.snapshot import Snapshot
from specs.cluster import Timing

_REPORT_S = 0.5
"""A short delay, even without a tolerance, so that all reports of one fault can arrive."""
_WORST_FIRST = (Contact.LOST, Contact.MISSING, Contact.BACK, Contact.USABLE, Contact.STEADY)
_WORKING = {Contact.USABLE, Contact.STEADY}


class Reach(Enum):
    UNKNOWN = auto()  # no report, as from an older agent
    LINK_DOWN = auto()
    ISOLATED = auto()
    DOUBTFUL = auto()
    USABLE = auto()
    STEADY = auto()

    @property
    def is_cut_off(self) -> bool:
        return self in (Reach.LINK_DOWN, Reach.ISOLATED)

    @property
    def works(self) -> bool:
        return self in (Reach.USABLE, Reach.STEADY)


def loss_after_s(timing: Timing) -> float:
    """Return how many seconds a link or heartbeat path must be down before it counts as lost."""
    return max(timing.stall_tolerance, timing.silence + _REPORT_S)


@memoized
def _reports(snapshot: Snapshot) -> dict[str, LinkReport]:
    return {
        server: report
        for server, report in snapshot.links.items()
        if (session := session_of(snapshot, server)) is not None
        and session.record.incarnation == report.incarnation
    }


@memoized
def losses(snapshot: Snapshot) -> dict[str, LinkReport]:
    """Return, by server, the current reports of a lost link or a lost peer.

    If the result is empty, no server is cut off from its clients.
    """
    return {server: report for server, report in _reports(snapshot).items() if report.has_loss}


@memoized
def reach_of(snapshot: Snapshot, server: str, link: str, network: str) -> Reach:
    """Return whether, and how reliably, clients can reach the server over this link.

    `network` is the link's heartbeat network, or "" if it carries no heartbeats.
    """
    own = _carrier(snapshot, server, link)
    if own is Contact.LOST:
        return Reach.LINK_DOWN
    everybody = _contacts(snapshot, link, network)
    contacts = list(everybody.get(server, {}).values())
    if set(contacts) == {Contact.LOST}:
        # With `heartbeatNeighbours`, the fault may be with all of its few peers instead.
        working = {name for name, peers in everybody.items() if _WORKING & set(peers.values())}
        if working & everybody[server].keys() or (not working and len(contacts) > 1):
            return Reach.ISOLATED
    if own is None:
        return Reach.UNKNOWN
    best = max(contacts, key=_WORST_FIRST.index, default=Contact.STEADY)
    worst = min(own, best, key=_WORST_FIRST.index)
    return {Contact.STEADY: Reach.STEADY, Contact.USABLE: Reach.USABLE}.get(worst, Reach.DOUBTFUL)


def _carrier(snapshot: Snapshot, server: str, link: str) -> Contact | None:
    report = _reports(snapshot).get(server)
    return report.links.get(link) if report is not None else None


@memoized
def _contacts(snapshot: Snapshot, link: str, network: str) -> Mapping[str, Mapping[str, Contact]]:
    """Return the state of the connection between each pair of servers on `network`.

    If two servers report different states, the worse one is used. Servers without a session are
    left out. So are servers whose own link is down, because their loss says nothing about the
    others.
    """
    present = {
        server
        for server in snapshot.specs.servers
        if session_of(snapshot, server) and _carrier(snapshot, server, link) is not Contact.LOST
    }
    found: dict[str, dict[str, Contact]] = {}
    for server, report in _reports(snapshot).items():
        for peer, contact in report.peers.get(network, {}).items():
            if server in present and peer in present:
                other = found.setdefault(server, {}).get(peer, contact)
                worse = min(contact, other, key=_WORST_FIRST.index)
                found[server][peer] = found.setdefault(peer, {})[server] = worse
    return found
