"""Reports the health of the network links that floating addresses use (`LinkReport`).

The report includes which servers' heartbeats arrive on each network. Durations are measured on this
server's monotonic clock, so that no decision compares two clocks.
"""

import asyncio
import ipaddress
from dataclasses import dataclass

from reconciler.decide.hearing import PeersView, PeerView
from reconciler.decide.records.links import Contact, LinkReport
from reconciler.decide.servers.reach import loss_after_s
from reconciler.decide.snapshot import Specs
from reconciler.loops.act import wait_for
from reconciler.loops.state import AgentState
from reconciler.ports.host import HeldAddress, HostError
from reconciler.ports.links import Links
from specs.cluster import Timing
from specs.resource import Attachment

IDLE_S = 5.0
TROUBLED_S = 1.0
SHORTEST_S = 0.02
GATHER_S = 0.1
"""The delay before links are queried, so that a group start on the same thread runs first."""
LATE_AFTER_MISSES = 2
STEADY_AFTER_S = 60.0
FORGET_AFTER_S = 3600.0
MAX_DOUBLINGS = 5


@dataclass(slots=True)
class History:
    """The recent failures of a link or heartbeat path.

    Each failure doubles the time for which the link must work before it is trusted again.
    """

    contact: Contact = Contact.STEADY
    out_since: float | None = None
    back_since: float = float("-inf")
    losses: int = 0
    due: float = float("inf")  # when time alone changes `contact`

    def fails(self, now: float, since: float, limit_s: float) -> None:
        if self.contact is Contact.LOST:
            return
        self.out_since = since if self.out_since is None else self.out_since
        self.contact, self.due = Contact.MISSING, self.out_since + limit_s
        if now >= self.due:
            self.contact, self.due, self.losses = Contact.LOST, float("inf"), self.losses + 1

    def is_unknown(self) -> None:
        """Stop timing this heartbeat path, because its state is unknown.

        A peer that is silent on all paths gives no information about any single path.
        """
        if self.contact is not Contact.LOST:
            self.contact, self.out_since, self.due = Contact.MISSING, None, float("inf")

    def works(self, now: float, limit_s: float) -> None:
        factor = 2 ** min(max(self.losses - 1, 0), MAX_DOUBLINGS)
        steady_after_s = max(STEADY_AFTER_S, limit_s) * factor
        # A short interruption counts only while the link is not yet trusted after an earlier loss.
        is_probation = (self.out_since or now) < self.back_since + steady_after_s
        if self.contact is Contact.LOST or (self.out_since is not None and is_probation):
            self.back_since = now
        self.out_since = None
        if now < self.back_since + limit_s * factor:
            self.contact, self.due = Contact.BACK, self.back_since + limit_s * factor
        elif now < self.back_since + steady_after_s:
            self.contact, self.due = Contact.USABLE, self.back_since + steady_after_s
        else:
            self.contact, self.due = Contact.STEADY, float("inf")
            self.losses = self.losses if now < self.back_since + FORGET_AFTER_S else 0


class LinkLoop:
    """Keeps the link report in `AgentState.links` up to date.

    If there is no floating address, the loop is idle until the specs change.
    """

    def __init__(self, state: AgentState, network: Links) -> None:
        self._state, self._network = state, network
        self._wake = state.new_wake()
        self._specs: Specs | None = None
        self._wanted: dict[str, Attachment] = {}
        self._networks: list[str] = []
        self._is_outdated = True
        self._interfaces: dict[str, str] = {}  # the last known interface of each link
        self._carriers: dict[str, bool] = {}
        self._links: dict[str, History] = {}
        self._paths: dict[tuple[str, str], History] = {}

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._follow_kernel())
            while True:
                self._wake.clear()
                await wait_for(self._state, self._wake, await self.look())

    async def _follow_kernel(self) -> None:
        while True:
            try:
                await self._network.changed()
                await self._state.clock.sleep(GATHER_S)
            except HostError:
                await self._state.clock.sleep(TROUBLED_S)
            self._is_outdated = True
            self._wake.set()

    async def look(self) -> float:
        """Update the report. Return the seconds until the next check."""
        state, specs = self._state, self._state.specs
        if specs is None:
            return IDLE_S
        if specs is not self._specs:
            self._use(specs)
        if self._is_outdated and self._wanted:
            await self._read_kernel()
        now = state.clock.now()
        self._judge_links(now, loss_after_s(specs.timing))
        self._judge_paths(now, specs.timing, state.peers.view())
        self._publish()
        known = (*self._links.values(), *self._paths.values())
        is_calm = all(one.contact is Contact.STEADY for one in known) and not self._is_outdated
        regular_s = state.next_look(IDLE_S if is_calm or not self._wanted else TROUBLED_S)
        return max(SHORTEST_S, min([regular_s, *(one.due - now for one in known)]))

    def _use(self, specs: Specs) -> None:
        every = [one for found in specs.attachments.values() for one in found.values()]
        self._specs, self._is_outdated, self._carriers = specs, True, {}
        self._wanted = {one.link: one for one in every}
        self._networks = sorted({specs.heartbeat_network(one) for one in every} - {""})

    async def _read_kernel(self) -> None:
        self._is_outdated, self._carriers = False, {}
        try:
            held, carriers = await self._network.addresses(), await self._network.carriers()
        except HostError:
            self._is_outdated = True
            return
        own = [one for one in held if one.owner is None]
        for link, wanted in self._wanted.items():
            if found := wanted.interface or _interface_for(wanted.address, own):
                self._interfaces[link] = found
                self._carriers[link] = carriers.get(found, False)
            elif link in self._interfaces and not carriers.get(self._interfaces[link]):
                # IPv6 and network managers remove the addresses of a link that is down.
                self._carriers[link] = False

    def _judge_links(self, now: float, limit_s: float) -> None:
        self._links = {k: one for k, one in self._links.items() if k in self._wanted}
        for link, has_carrier in self._carriers.items():
            history = self._links.setdefault(link, History())
            if has_carrier:
                history.works(now, limit_s)
            else:
                history.fails(now, now, limit_s)
        for link in self._links.keys() - self._carriers.keys():
            self._links[link].is_unknown()

    def _judge_paths(self, now: float, timing: Timing, view: PeersView) -> None:
        limit_s, before, self._paths = loss_after_s(timing), self._paths, {}
        for network in self._networks:
            for name, peer in sorted(view.peers.items()):
                path = peer.paths.get(network)
                if path is None or peer.distant:
                    continue
                history = self._paths[network, name] = before.get((network, name)) or History()
                # After a stall the heartbeat daemon restarts its count of misses, so check the age
                # too.
                is_recent = _within(path.heard_at, view.taken_at, timing.silence)
                if view.pulse_alive and is_recent and path.missed < LATE_AFTER_MISSES:
                    history.works(now, limit_s)
                elif view.pulse_alive and _is_alive(peer, view, limit_s):
                    late = max(0, min(path.missed, timing.heartbeat_misses) - LATE_AFTER_MISSES)
                    history.fails(now, now - late * timing.heartbeat_interval, limit_s)
                else:
                    history.is_unknown()

    def _publish(self) -> None:
        state, report = self._state, None
        if self._wanted and state.own_session is not None:
            peers: dict[str, dict[str, Contact]] = {}
            for (network, peer), history in self._paths.items():
                peers.setdefault(network, {})[peer] = history.contact
            report = LinkReport(
                server=state.me,
                incarnation=state.own_session.incarnation,
                links={link: self._links[link].contact for link in sorted(self._carriers)},
                peers=peers,
            )
        if report != state.links:
            state.links = report
            state.wake()


def _within(at: float | None, now: float, seconds: float) -> bool:
    return at is not None and now - at < seconds


def _is_alive(peer: PeerView, view: PeersView, limit_s: float) -> bool:
    """Return whether the peer's heartbeats arrive on at least one path."""
    return not peer.silent and _within(peer.heard_at, view.taken_at, limit_s / 2)


def _interface_for(address: str, own: list[HeldAddress]) -> str | None:
    """Return the interface with the narrowest subnet that holds the address."""
    plain = ipaddress.ip_address(address)
    fitting = (
        one for one in own if plain in ipaddress.ip_network((one.address, one.prefix), False)
    )
    found = max(fitting, key=lambda one: one.prefix, default=None)
    return found.interface if found else None
