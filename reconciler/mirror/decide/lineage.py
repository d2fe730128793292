"""Decides which data is copied when the primary (source) connects to the secondary (target).

The primary calls `compare` with the state that the other side sent. A target is never primary: if
both sides are, their epochs have already decided which one may continue.
"""

from dataclasses import dataclass
from enum import StrEnum

from reconciler.mirror.header import Header


class Meeting(StrEnum):
    """The outcome when two sides connect.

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
    """An outcome, with its reason in a few words."""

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
        return Verdict(Meeting.DIFFERENCE, "both sides have tracked the changed blocks")
    if target.discard:
        if set(source.bases) & set(target.bases):
            return Verdict(Meeting.DIFFERENCE, "discarded; both sides differ from a common base")
        return Verdict(Meeting.FULL, "discarded by an operator")
    if source.current in (*target.bases, *target.history):
        return Verdict(Meeting.STALE, "the other side has newer data")
    if target.current in source.history:
        return Verdict(Meeting.FULL, "it is too far behind for a partial copy")
    return Verdict(
        Meeting.SPLIT,
        "both sides have data that the other one lacks; an operator must discard one of them",
    )


def _misfit(source: Header, target: Header, epoch: int) -> Verdict | None:
    if target.resource != source.resource:
        return Verdict(Meeting.REFUSED, f"it mirrors {target.resource}")
    if target.floor > epoch:
        return Verdict(Meeting.STALE, f"it has already seen epoch {target.floor}")
    if target.isolated:
        return Verdict(Meeting.REFUSED, "it is isolated")
    if target.size < source.size:
        return Verdict(
            Meeting.REFUSED, f"its data has {target.size} bytes, this side has {source.size}"
        )
    return None
