"""Decides which data is copied when the primary (source) connects to the secondary (target).

The primary calls `compare` with the state that the other side sent. A target is never primary: if
both sides are, their epochs have already decided which one may continue.
"""

from dataclasses import dataclass
from enum import StrEnum

from reconciler.mirror.header import Header


class Meeting(StrEnum):
    """The kind of resync, or the refusal, that results when the two sides of a mirror connect.

    DIFFERENCE    copy the blocks that either side has marked
    FULL          copy everything
    STALE         the primary itself is behind
    SPLIT         each side has data that the other one lacks
    REFUSED       the two sides do not belong together
    """

    DIFFERENCE = "difference"
    FULL = "full"
    STALE = "stale"
    SPLIT = "split-brain"
    REFUSED = "refused"

    @property
    def copies(self) -> bool:
        return self in (Meeting.DIFFERENCE, Meeting.FULL)


@dataclass(frozen=True, slots=True)
class Verdict:
    """The decision about a resync, with a short reason."""

    meeting: Meeting
    reason: str


def compare(source: Header, target: Header, epoch: int) -> Verdict:
    """Decide which blocks the primary (`source`) must copy to the secondary (`target`).

    `epoch` is the primary's epoch, which is also the highest epoch that the primary has seen.
    """
    problem = _misfit(source, target, epoch)
    if problem is not None:
        return problem
    if target.fresh:
        return Verdict(Meeting.FULL, "the other side was never initialised")
    if target.current == source.current or target.current in source.bases:
        return Verdict(Meeting.DIFFERENCE, "both sides have a bitmap of the changed blocks")
    if target.discard:
        if set(source.bases) & set(target.bases):
            return Verdict(Meeting.DIFFERENCE, "an operator discarded the secondary's changes")
        return Verdict(Meeting.FULL, "an operator discarded the secondary's data")
    if source.current in (*target.bases, *target.history):
        return Verdict(Meeting.STALE, "the other side has newer data")
    if target.current in source.history:
        return Verdict(Meeting.FULL, "the secondary is too far behind for a partial resync")
    return Verdict(
        Meeting.SPLIT,
        "both sides have data that the other one lacks; an operator must discard one of them",
    )


def _misfit(source: Header, target: Header, epoch: int) -> Verdict | None:
    if target.resource != source.resource:
        return Verdict(Meeting.REFUSED, f"it mirrors {target.resource}")
    if target.floor > epoch:
        return Verdict(Meeting.STALE, f"the other side has seen the newer epoch {target.floor}")
    if target.isolated:
        return Verdict(Meeting.REFUSED, "the other side is isolated as a snapshot")
    if target.size < source.size:
        return Verdict(
            Meeting.REFUSED,
            f"the other side has {target.size} bytes, but this side has {source.size}",
        )
    return None
