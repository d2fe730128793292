"""How what runs on a simulated server stands still: the product's `Freezing` decides, the world's
resources obey. While one is frozen it serves nobody, and looks as if it were not there."""

from collections.abc import Mapping, Sequence
from typing import Any

from reconciler.decide.local.confirmation import confirm_within
from reconciler.pulse.emergency import Outcome
from reconciler.pulse.freezing import Hands, Situation
from reconciler.pulse.watch import DeadMan
from specs.cluster import PROFILES
from tests.support.simulator.ears import MISSES
from tests.support.simulator.world import Host, World

WITHIN_S = confirm_within(PROFILES["default"])


def resource_of(entry: Mapping[str, Any]) -> tuple[str, int]:
    """Name and epoch; see `pulse_setup`."""
    name, _, epoch = str(entry["path"]).split("/")[1].rpartition("@")
    return name, int(epoch)


class SimHands(Hands):
    def __init__(self, world: World, host: Host) -> None:
        self._world, self._host = world, host

    def _is_there(self, entry: Mapping[str, Any]) -> bool:
        name, epoch = resource_of(entry)
        running = self._host.active.get(name)
        return running is not None and running.epoch == epoch

    def freeze(self, entry: Mapping[str, Any]) -> str:  # type: ignore[override]
        if self._is_there(entry):
            self._world.set_still(self._host.name, resource_of(entry)[0], still=True)
        return ""

    def thaw(self, entry: Mapping[str, Any]) -> str:  # type: ignore[override]
        if self._is_there(entry):
            self._world.set_still(self._host.name, resource_of(entry)[0], still=False)
        return ""

    def is_frozen(self, entry: Mapping[str, Any]) -> bool:  # type: ignore[override]
        return self._is_there(entry) and self._host.active[resource_of(entry)[0]].still

    def end(self, entries: Sequence[Mapping[str, Any]]) -> list[Outcome]:  # type: ignore[override]
        for name in (resource_of(entry)[0] for entry in entries if self._is_there(entry)):
            self._host.active[name].is_killed = True
            if not self._host.unkillable:
                self._world.stop_resource(self._host.name, name, "dead-man")
        return []


def is_linked(world: World, me: str) -> bool:
    """A majority and this server hear each other, as far as it can know."""
    ears = world.ears
    both = 1 + sum(
        ears.missed(name, me) < MISSES and me not in ears.silent_for(name)
        for name in world.names
        if name != me
    )
    return both * 2 > len(world.names)


def is_storeless(world: World, me: str) -> bool:
    heard = [n for n in world.names if n == me or world.ears.missed(n, me) < MISSES]
    return {world.hosts[name].store_word for name in heard} == {"no-quorum"}


def situation(
    world: World,
    host: Host,
    dead_man: DeadMan,
    deadline: float,
    *,
    knows: bool,
    attended: bool,
    keeps: bool,
) -> Situation:
    """`knows`: it can say who is heard. See `pulse.process`."""
    now = host.clock.now()
    return Situation(
        now,
        linked=(keeps or is_linked(world, host.name)) if knows else None,
        storeless=is_storeless(world, host.name),
        confirm_within=WITHIN_S,
        deadline=deadline,
        attended=attended,
        held=dead_man.is_stretched(now),
    )
