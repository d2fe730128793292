"""What a kind of fault is, and their registry. Used by the files beside it and by the campaign."""

import importlib
import pkgutil
import random
from collections.abc import Callable
from dataclasses import dataclass, field

from tests.system.faults.bed import Bed

Heal = Callable[[], None]


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault in force. `targets` are the servers that it hits; `heal` takes it back and may be
    called when they were switched off and on meanwhile. `blocked`: why a group of a target may
    have to wait until then, because no proof is to be had before.

    `waits`: the cluster must start nothing and switch nobody off while it is in force. `remedy` is
    the operator's command that ends that wait; all groups must then run before it is healed.
    `needs_store`: only `heal` takes it back, and only while the store has a quorum.
    `stays_down`: `heal` leaves its crashed targets down, so that a fence must restart them."""

    targets: tuple[str, ...]
    heal: Heal
    detail: str = ""
    blocked: str = ""
    waits: bool = False
    remedy: Callable[[], None] | None = None
    needs_store: bool = False
    stays_down: bool = False


Inject = Callable[[Bed, random.Random], Fault]


@dataclass(frozen=True, slots=True)
class Kind:
    """`hold_s`: shortest and longest time in force. `needs`: servers that the lab must have.
    `alone`: not together with another fault, because it leaves too little or makes it moot.
    `spares`: by itself it is no reason to switch off any server; `serves`: nor to end a program.
    `pair_only`: made only on two servers. `survived`: if it comes alone, a pair must run all groups
    again before it is healed. `excludes`: kinds that never come in the same round."""

    name: str
    text: str
    hold_s: tuple[float, float]
    inject: Inject
    needs: int = 2
    alone: bool = False
    spares: bool = False
    serves: bool = False
    pair_only: bool = False
    survived: bool = False
    excludes: tuple[str, ...] = ()

    def fits(self, servers: int) -> bool:
        return servers == 2 if self.pair_only else self.needs <= servers

    def combines_with(self, other: "Kind") -> bool:
        return other.name not in self.excludes and self.name not in other.excludes

    @property
    def family(self) -> str:
        """The file that it is in."""
        return self.inject.__module__.rpartition(".")[2]

    @property
    def names(self) -> frozenset[str]:
        """By which it can be chosen."""
        return frozenset({self.name, self.family})


@dataclass
class _Registry:
    kinds: dict[str, Kind] = field(default_factory=dict)


_REGISTRY = _Registry()


def kind(
    name: str,
    text: str,
    hold_s: tuple[float, float],
    *,
    needs: int = 2,
    alone: bool = False,
    spares: bool = False,
    serves: bool = False,
    pair_only: bool = False,
    survived: bool = False,
    excludes: tuple[str, ...] = (),
) -> Callable[[Inject], Inject]:
    """Register the decorated function under a name; a name taken is a mistake."""

    def register(inject: Inject) -> Inject:
        assert name not in _REGISTRY.kinds, f"two kinds of fault are called {name}"
        flags = (spares or serves, serves, pair_only, survived)
        _REGISTRY.kinds[name] = Kind(name, text, hold_s, inject, needs, alone, *flags, excludes)
        return inject

    return register


def all_kinds() -> dict[str, Kind]:
    """Every kind, in order of their names."""
    import tests.system.faults.kinds as here

    for module in sorted(each.name for each in pkgutil.iter_modules(here.__path__)):
        importlib.import_module(f"{here.__name__}.{module}")
    return dict(sorted(_REGISTRY.kinds.items()))
