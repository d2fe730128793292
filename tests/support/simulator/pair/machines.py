"""A pair as it really is: holder files with a page cache, spare processes, and heartbeat words."""

from collections.abc import Callable
from contextvars import Context, ContextVar
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from reconciler.decide.pair.files import Memory
from tests.support.simulator.facts import HolderFile, SpareRuns

if TYPE_CHECKING:
    from tests.support.simulator.world import World

MEMBER: Final = "5ba4e0000000beef"
IN_PAIR_LOOP: ContextVar[bool] = ContextVar("in_pair_loop", default=False)
"""True in `PairLoop` and in its tasks, whose fences need no slot in the store."""
START_S = (0.05, 0.5)
LAUNCHER_POLL_S = 2.0


@dataclass(slots=True)
class Side:
    """One server. `files` are its state directory as processes see it, `flushed` as its disk does.

    `words` are what its heartbeat daemons were told, and when. `trap` is called at each step.
    """

    files: dict[str, Any] = field(default_factory=dict)
    flushed: dict[str, Any] = field(default_factory=dict)
    spare_runs: bool = False
    spare_votes: bool = False
    spare_starts: int = 0
    spare_problem: str = ""
    is_filled: bool = True
    member_is_dead: bool = False
    run_is_full: bool = False
    reaches_targets: bool = True
    keeps: bool = False
    words: list[tuple[float, str]] = field(default_factory=list)
    trap: Callable[[str], None] | None = None


class SimPair:
    """`World` has one if there are two servers. `loses_writes` None leaves that to chance."""

    def __init__(self, world: "World") -> None:
        self._world = world
        self.sides = {name: Side(is_filled=not world.variant.unfilled) for name in world.names}
        self.loses_writes: bool | None = None

    def other(self, server: str) -> str:
        return next(name for name in self.sides if name != server)

    def run(self, server: str) -> dict[str, Any]:
        """The files in /run."""
        files: dict[str, Any] = self._world.hosts[server].memory.setdefault("pair", {})
        return files

    def holds(self, server: str) -> bool:
        return self.sides[server].files.get("holder") is not None

    def is_armed(self, server: str) -> bool:
        memory: Memory | None = self.run(server).get("memory")
        return self._world.hosts[server].powered and memory is not None and memory.armed

    def is_protected(self) -> bool:
        """Both are armed, with a filled spare that sleeps."""
        return all(
            self.is_armed(name) and side.is_filled and not any(side.files.values())
            for name, side in self.sides.items()
        )

    def step(self, server: str, what: str) -> None:
        """A moment at which a fault may strike."""
        self._world.note("pair_step", server=server, step=what)
        if (trap := self.sides[server].trap) is not None:
            trap(what)

    # -- the state directory ---------------------------------------------------------------------

    def write(self, server: str, name: str, record: Any) -> None:
        self.sides[server].files[name] = record
        if name == "holder":
            self._tell_file(server)
            if record is not None:
                self.launch(server, self._world.rng.random() * LAUNCHER_POLL_S)

    def flush(self, server: str) -> None:
        self.sides[server].flushed = dict(self.sides[server].files)

    def _tell_file(self, server: str) -> None:
        self._world.emit(HolderFile(self._world.loop.now, server, self.holds(server)))

    def lose_power(self, server: str) -> None:
        side, loses = self.sides[server], self.loses_writes
        self.end_spare(server)
        side.keeps = False
        if side.files != side.flushed and (
            self._world.rng.random() < 0.7 if loses is None else loses
        ):
            self._world.note("unflushed_writes_lost", server=server)
            side.files = dict(side.flushed)
            self._tell_file(server)
        self.flush(server)

    # -- the spare's process ---------------------------------------------------------------------

    def launch(self, server: str, after_s: float = 0.0) -> None:
        """The launcher checks the holder file after so long."""
        self._world.loop.call_later(after_s, self._launch, server, context=Context())

    def _launch(self, server: str) -> None:
        if server in self._world.frozen:
            self.launch(server, LAUNCHER_POLL_S)
        elif self.holds(server) and not self.run(server).get("asleep"):
            self.start_spare(server)

    def start_spare(self, server: str) -> None:
        world, side = self._world, self.sides[server]
        if side.spare_runs or not world.hosts[server].booted:
            return
        side.spare_runs, side.spare_starts = True, side.spare_starts + 1
        world.note("spare_started", server=server)
        world.emit(SpareRuns(world.loop.now, server, True))
        takes_s = world.rng.uniform(*START_S) + (0.0 if side.is_filled else 2.0)
        world.loop.call_later(takes_s, self._votes, server, side.spare_starts, context=Context())

    def _votes(self, server: str, start: int) -> None:
        side = self.sides[server]
        if side.spare_runs and side.spare_starts == start:
            side.spare_votes = True
            self._world.paths.changed()

    def end_spare(self, server: str) -> None:
        """Its supervisor starts the launcher again."""
        world, side = self._world, self.sides[server]
        if side.spare_runs:
            side.spare_runs = side.spare_votes = False
            world.note("spare_ended", server=server)
            world.emit(SpareRuns(world.loop.now, server, False))
            world.paths.changed()
            self.launch(server, 1.0)

    # -- heartbeats ------------------------------------------------------------------------------

    def say(self, server: str, word: str, *, keeps: bool) -> None:
        world, side = self._world, self.sides[server]
        side.keeps = keeps
        side.words.append((world.loop.now, word))
        world.note("pair_word", server=server, word=word)
        world.version += 1
        if (listener := world.listeners.get(self.other(server))) is not None:
            listener()

    def word_at(self, server: str, sent_at: float) -> str:
        """The word in a heartbeat of this moment. A new heartbeat daemon has none."""
        began = self._world.hosts[server].pulse_up_since
        for at, word in reversed(self.sides[server].words):
            if at <= sent_at:
                return "" if at < began <= sent_at else word
        return ""
