"""The simulated world: links, machines, and what really runs where.

Everything that happens is emitted as a fact; invariants look at nothing else, least of all at what
an agent believes.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NoReturn

from specs.instances import ALL_PRIMARY
from tests.support.simulator.database import Database
from tests.support.simulator.ears import NETWORKS, Ears, path_of_heartbeats
from tests.support.simulator.facts import Copied, Down, Fact, Hears, Primary, Resumed, Still, Up
from tests.support.simulator.hardware import Hardware
from tests.support.simulator.invariants import ALL
from tests.support.simulator.invariants.base import Invariant
from tests.support.simulator.pair.machines import SimPair
from tests.support.simulator.pair.raft import PairPaths
from tests.support.simulator.quorum import WideEars
from tests.support.simulator.store import SimState, StorePaths
from tests.support.simulator.variants import PLAIN, Disk, Variant
from tests.support.simulator.virtual_time import SimClock, SimLoop

__all__ = ["NETWORKS", "Host", "Violation", "World", "path_of_heartbeats"]


class Violation(AssertionError):
    """An invariant of the product was broken."""


@dataclass(slots=True)
class Running:
    """A resource that is active: of which group, at which epoch and place in the order. `still`:
    its server's pulse has frozen it."""

    group: str
    epoch: int
    level: int
    still: bool = False
    is_killed: bool = False  # while it was frozen and unkillable; the signal is pending
    is_primary: bool = False
    version: str = ""


def board(server: str, machine: int = 1) -> str:
    """The GUID of the first, second ... machine of this name."""
    return f"guid-{server}" + (f"-{machine}" if machine > 1 else "")


@dataclass(slots=True)
class Host:
    """One machine as it really is. Times are the world's."""

    name: str
    clock: SimClock
    boot: int = 0
    powered: bool = False
    booted: bool = False
    agent: int = 0
    agent_since: float = 0.0
    incarnations: dict[str, str] = field(default_factory=dict)  # agent, pulse, bios: who runs here
    pulse_up_since: float = 0.0
    pulse_down: bool = False
    pulse_blind_until: float = 0.0  # the agent has not heard its pulse since the last freeze
    resumed_at: float = float("-inf")
    proof_at: float = float("-inf")  # what the agent told the pulse, on this host's clock
    store_word: str = "unknown"
    active: dict[str, Running] = field(default_factory=dict)
    foreign: set[str] = field(default_factory=set)  # resources that run outside the cluster
    disk: dict[str, Any] = field(default_factory=dict)
    memory: dict[str, Any] = field(default_factory=dict)
    bmc: str = "ok"
    machine: int = 1  # changes when the server is replaced by another machine
    has_uuid: bool = True
    slow_drivers_s: float = 0.0
    shutdown_s: float = 0.0
    failing_drivers: bool = False
    failing_starts: bool = False
    failing_stops: bool = False
    unclear: bool = False  # observations say UNKNOWN
    hung_drivers: bool = False  # what is asked of them never ends
    unkillable: bool = False  # no signal ends what runs here, and no driver either
    pulse: object = None  # the process; see `pulse.pulse_of`
    hardware: Hardware | None = None  # the watchdog, once it was opened

    @property
    def boot_id(self) -> str:
        return f"{self.name}-boot-{self.boot}"

    @property
    def board(self) -> str:
        """The GUID that its firmware and its BMC tell."""
        return board(self.name, self.machine)


class World:
    """`broken` holds directed links that are down: (from, to, path). A path is a network, or its
    heartbeats alone."""

    def __init__(self, loop: SimLoop, names: tuple[str, ...], variant: Variant = PLAIN) -> None:
        self.loop, self.names, self.variant = loop, names, variant
        self.disk, self.database = Disk(), Database()
        self.set_power: Callable[[str, bool, str], None] = lambda *_: None
        self.rng = loop.rng
        self.hosts = {name: Host(name, SimClock(loop)) for name in names}
        self.broken: dict[tuple[str, str, str], float] = {}
        self.healed: dict[tuple[str, str, str], float] = {}
        self.died_at: dict[str, float] = {}
        self.clock_rates: dict[str, float] = {}  # of the next boots, where a story needs one
        self.frozen: dict[str, float] = {}
        self.store_stall_until = 0.0
        self.store_trouble = 0.0
        self.store_trouble_at = 0.0  # when it last began or ended
        self.changed_at = 0.0  # of links, machines and pulses
        self.lag: dict[str, float] = {}  # servers whose watches are behind by so much
        self.calm = False
        self.restored = False  # the store comes out of a backup in this run
        self.violations: list[str] = []
        self.on_note: Callable[[str], None] | None = None
        self.answering = True  # whether addresses of running resources answer a probe
        self.sick: set[tuple[str, str]] = set()  # (server, monitor) whose probes fail
        self.unheard_copies = False  # whether no source hears that its copy has arrived
        self.cannot_start: set[str] = set()  # resources that start on no server
        self.cannot_stop: set[str] = set()  # resources whose stop fails, whatever runs
        self.newcomers: set[str] = set()  # resources that stories add to those of the beginning
        self.slow_replies: dict[str, float] = {}  # operations whose answers travel so long
        self.machines_at = 0.0  # when a machine last began or ceased to stand
        self.slow_keys: dict[str, float] = {}  # commits guarded by these keys travel so long
        self.lag_ends_at = 0.0  # when the last change that a lag has delayed arrives
        self.slow_watches: dict[tuple[str, str], float] = {}  # delay by server and prefix
        self.version = 0  # of everything that a pulse can hear, but for the time
        self._notes: list[tuple[float, str, dict[str, object]]] = []
        self._lines: list[str] = []
        self.invariants = {kind.name: kind() for kind in ALL}
        self._handlers: dict[type[Fact], list[Any]] = {}
        for invariant in self.invariants.values():
            invariant.tolerance_s = variant.tolerance_s
            self.watch(invariant)
        self._drift: dict[tuple[str, str], list[Any]] = {}
        self._majority: dict[str, bool] = {}
        self.listeners: dict[str, Callable[[], None]] = {}
        self.pair = SimPair(self) if len(names) == 2 else None
        self.paths = PairPaths(self, self.pair) if self.pair else StorePaths(self)
        self.ears = WideEars(self) if variant.disk or variant.serial else Ears(self)
        self.state = SimState(self)

    # -- facts -------------------------------------------------------------------------------

    def watch(self, invariant: Invariant) -> None:
        """From now on every fact goes to it, too."""
        for kind, handler in invariant.handlers().items():
            self._handlers.setdefault(kind, []).append((invariant.name, handler))

    def excuse(self, *names: str) -> None:
        """A story of a fault that the product does not cover switches these invariants off."""
        for handlers in self._handlers.values():
            handlers[:] = [each for each in handlers if each[0] not in names]

    @property
    def trace(self) -> list[str]:
        for at, what, fields in self._notes[len(self._lines) :]:
            self._lines.append(_line(at, what, fields))
        return self._lines

    def note(self, what: str, **fields: object) -> None:
        self._notes.append((self.loop.now, what, fields))
        if self.on_note is not None:
            self.on_note(_line(self.loop.now, what, fields))

    def emit(self, fact: Fact) -> None:
        """Tell every invariant; the first that is broken ends the run."""
        for name, handler in self._handlers.get(type(fact), ()):
            broken = handler(fact)
            if broken:
                self.violate(f"{name}: {broken}")

    def violate(self, what: str) -> NoReturn:
        """Write it down before it is raised: whoever is running may swallow an exception."""
        self.violations.append(what)
        self.note(f"VIOLATION {what}")
        raise Violation(what)

    def start_resource(
        self,
        server: str,
        group: str,
        resource: str,
        epoch: int,
        level: int = 0,
        began: float | None = None,
    ) -> None:
        self.hosts[server].foreign.discard(resource)
        if beside := [host.name for host in self.hosts.values() if resource in host.foreign]:
            self.violate(
                f"no_double_active: {resource} starts on {server}, and runs on {beside[0]}"
            )
        self.hosts[server].active[resource] = Running(group, epoch, level)
        self.note("up", server=server, group=group, resource=resource, epoch=epoch)
        self._wake_watchers(server, resource)
        self.emit(Up(self.loop.now, server, group, resource, epoch, level, began))

    def stop_resource(self, server: str, resource: str, by: str = "driver") -> None:
        ended = self.hosts[server].active.pop(resource, None)
        if ended is not None:
            self.note("down", server=server, resource=resource, by=by)
            self._wake_watchers(server, resource)
            self.emit(Down(self.loop.now, server, ended.group, resource, ended.level, by))

    def set_still(self, server: str, resource: str, *, still: bool) -> None:
        running = self.hosts[server].active[resource]
        if running.still is not still:
            running.still = still
            self.note("still" if still else "goes on", server=server, resource=resource)
            self._wake_watchers(server, resource)
            self.emit(Still(self.loop.now, server, running.group, resource, still))

    def set_primary(
        self, server: str, resource: str, *, is_primary: bool, by_hand: bool = False
    ) -> None:
        running = self.hosts[server].active[resource]
        if running.is_primary is not is_primary:
            running.is_primary = is_primary
            self.note("primary" if is_primary else "replica", server=server, by_hand=by_hand)
            if self.variant.runs != ALL_PRIMARY:
                where = server, running.group, resource
                self.emit(Primary(self.loop.now, *where, is_primary, by_hand))

    def copy_resource(self, server: str, to: str, resource: str) -> None:
        """The memory of what runs on `server` has arrived on `to`, for the next epoch."""
        copies = self.hosts[to].memory.setdefault("copies", {})
        copies[resource] = self.hosts[server].active[resource].epoch + 1
        self.note("copied", server=server, to=to, resource=resource)
        self.emit(Copied(self.loop.now, to, resource))

    def resume_resource(self, server: str, resource: str, epoch: int) -> None:
        """Use the copied memory, if there is any for this epoch. Call right before the start."""
        if self.hosts[server].memory.get("copies", {}).pop(resource, None) == epoch:
            self.note("resumed", server=server, resource=resource)
            self.emit(Resumed(self.loop.now, server, resource))

    def stop_everything(self, server: str, by: str) -> None:
        self.hosts[server].memory.pop("copies", None)
        if by == "power":
            self.hosts[server].foreign.clear()
        for resource in sorted(self.hosts[server].active):
            self.stop_resource(server, resource, by)

    def watch_resource(self, server: str, resource: str) -> Any:
        """A future that is done when this resource starts or ends there."""
        future = self.loop.create_future()
        self._drift.setdefault((server, resource), []).append(future)
        return future

    def _wake_watchers(self, server: str, resource: str) -> None:
        for future in self._drift.pop((server, resource), ()):
            if not future.done():
                future.set_result(None)

    # -- network -----------------------------------------------------------------------------

    def link_up(self, a: str, b: str, network: str) -> bool:
        return (a, b, network) not in self.broken

    def reaches(self, a: str, b: str) -> bool:
        """Request and answer both get through on at least one network."""
        return any(
            self.link_up(a, b, network) and self.link_up(b, a, network) for network in NETWORKS
        )

    def stands(self, server: str) -> bool:
        """Powered, booted, not frozen."""
        return self.hosts[server].booted and server not in self.frozen

    def changed(self) -> None:
        """Links or power changed: every pulse looks again when a threshold may be passed."""
        self.version += 1
        self.changed_at = self.loop.now
        self.paths.changed()
        for listener in list(self.listeners.values()):
            listener()

    def tell_majorities(self) -> None:
        """Emit who hears a majority, where that changed; called with each beat of the story."""
        for name in self.names:
            hears = self.ears.hears_majority(name) or bool(
                self.pair and self.pair.sides[name].keeps
            )
            if self._majority.get(name, True) != hears:
                self._majority[name] = hears
                self.emit(Hears(self.loop.now, name, hears))


def _line(at: float, what: str, fields: dict[str, object]) -> str:
    text = " ".join(f"{k}={v}" for k, v in fields.items())
    return f"{at:10.4f} {what} {text}".rstrip()
