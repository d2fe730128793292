"""The persistent state of one side of a mirror: page 0 of its metadata, as JSON."""

import json
from dataclasses import dataclass, fields, replace
from typing import Any, Self

KEPT = 16
"""Number of generations that `bases` and `history` remember."""


@dataclass(frozen=True, slots=True)
class Header:
    """The persistent state of one mirror side.

    current         id of the generation of data that this side holds
    pending         generations that this side asked to begin: the record may name one of them
    bases           generations that the peer may hold while the dirty bitmap covers what it lacks
    history         all older generations
    floor           highest epoch seen: writers with a lower one are never accepted
    consistent      False while this side is the target of a copy
    clean           this side was stopped cleanly
    primary         this side was primary when the header was written
    boot            boot id of the server when this side was last in use
    fresh           nothing was ever written to this side
    discard         an operator gave up this side's data
    isolated        this side is a detached snapshot, until the wall-clock second `isolated_until`
    order_kept      this side is the secondary of an asynchronous mirror
    as_of           wall-clock second of the newest data
    seal            fingerprint of the disk while no engine writes to it, see `seal`
    """

    resource: str
    size: int
    current: str
    pending: tuple[str, ...] = ()
    bases: tuple[str, ...] = ()
    history: tuple[str, ...] = ()
    floor: int = 0
    consistent: bool = True
    clean: bool = True
    primary: bool = False
    boot: str = ""
    fresh: bool = True
    discard: bool = False
    isolated: bool = False
    isolated_until: float = 0.0
    order_kept: bool = False
    as_of: float = 0.0
    seal: str = ""

    @property
    def seal_without_time(self) -> str:
        """Return the disk's fingerprint without its modification time, to compare content only."""
        return f"{self.seal.rsplit(':', 2)[0]}:0:0" if self.seal else ""

    def with_generation(self, generation: str) -> "Header":
        """Return a copy of this header that begins a new data generation.

        The previous generation is added to `bases`, the generations that the peer may still hold.
        """
        bases = (*(b for b in self.bases if b != self.current), self.current)
        if len(bases) > KEPT:
            bases = (bases[0], *bases[-KEPT + 1 :])  # the peer most likely holds the first one
        history = (self.current, *(h for h in self.history if h != self.current))[:KEPT]
        return replace(
            self, current=generation, pending=(), bases=bases, history=history, fresh=False
        )

    def to_bytes(self) -> bytes:
        return json.dumps(self.to_json(), separators=(",", ":")).encode()

    def to_json(self) -> dict[str, Any]:
        return {f.name: getattr(self, f.name) for f in fields(self)}

    @classmethod
    def from_json(cls, data: dict[str, Any]) -> Self:
        """Read a header. Raises `ValueError` if `data` is not one."""
        known = {f.name for f in fields(cls)}
        kept = {key: value for key, value in data.items() if key in known}
        for name in ("pending", "bases", "history"):
            kept[name] = tuple(str(one) for one in kept.get(name, ()))
        try:
            return cls(**kept)
        except TypeError as error:
            raise ValueError(f"the mirror's metadata header is invalid: {error}") from None

    @classmethod
    def from_bytes(cls, data: bytes) -> Self:
        return cls.from_json(json.loads(data.rstrip(b"\0")))
