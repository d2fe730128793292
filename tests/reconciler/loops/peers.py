"""A simulated pulse: it reports the frozen groups that a test wants, and records orders."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from reconciler.decide.hearing import PeersView


@dataclass
class StillPeers:
    """Reports the view `seen`. A group that is ended is not frozen any more."""

    seen: PeersView = field(default_factory=lambda: PeersView(taken_at=0.0))
    ended: list[str] = field(default_factory=list)

    def view(self) -> PeersView:
        return self.seen

    def freeze(self, *groups: str) -> None:
        self.seen = PeersView(taken_at=0.0, asks=True, frozen=frozenset(groups))

    def thaw(self, group: str, at: float) -> None:
        self.seen = PeersView(taken_at=0.0, thawed_at={group: at})

    def end_frozen(self, groups: Sequence[str]) -> None:
        self.ended += groups
        self.seen = PeersView(taken_at=0.0)
