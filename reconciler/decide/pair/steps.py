"""Defines the steps that `protocol.decide_pair` can ask for. `loops.pair` carries them out."""

from dataclasses import dataclass

from reconciler.decide.actions import Reason
from reconciler.decide.pair.files import Fork, Holder, Memory


@dataclass(frozen=True, slots=True)
class SaveMemory:
    memory: Memory | None
    reason: Reason | None = None


@dataclass(frozen=True, slots=True)
class SaveHolder:
    """Replace a holder file that already exists."""

    holder: Holder


@dataclass(frozen=True, slots=True)
class SaveFork:
    fork: Fork | None
    reason: Reason | None = None


@dataclass(frozen=True, slots=True)
class Take:
    """Flush the holder file, and then start the spare."""

    holder: Holder
    reason: Reason


@dataclass(frozen=True, slots=True)
class Wake:
    """Start the spare again, because it cannot be retired after all."""


@dataclass(frozen=True, slots=True)
class Sleep:
    """Stop the spare, but remain the holder."""


@dataclass(frozen=True, slots=True)
class Retire:
    """Commit a write without the stopped spare, and then remove the holder file.

    Both real members have flushed that write, so no old copy of the spare can outvote them.
    """

    reason: Reason


@dataclass(frozen=True, slots=True)
class Dissolve:
    """Stop the spare and remove the holder file, because the spare has left the store."""


@dataclass(frozen=True, slots=True)
class Shoot:
    """Fence the peer by this level, `delay_s` seconds after its device has first answered."""

    level: int
    delay_s: float


Step = SaveMemory | SaveHolder | SaveFork | Take | Wake | Sleep | Retire | Dissolve | Shoot
