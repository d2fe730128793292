"""The agent's interface to the heartbeat daemon and its view of the other servers."""

from collections.abc import Sequence
from typing import Protocol

from reconciler.decide.hearing import PeersView


class Peers(Protocol):
    """The agent's link to the heartbeat daemon."""

    def view(self) -> PeersView:
        """Return the newest view. Never blocks."""
        ...

    async def changed(self) -> None:
        """Wait for the next transition (suspect, silent, heard again, boot id, reports)."""
        ...

    def hold(self, wanted: bool) -> None:
        """Tell the daemon whether something may run here that must end at the dead-man deadline.

        The heartbeat daemon has received this once `view().holds` says so.
        """
        ...

    def set_self_fencing(self, wanted: bool) -> None:
        """Tell the daemon whether this server must fence itself when it is cut off.

        It must while something may run here that others take over on a timeout. The daemon has
        received this once `view().self_fencing` says so.
        """
        ...

    def stretch(self, hold: str, until: float) -> None:
        """Apply an `agent hold`: until it ends, the daemon does not kill groups under `keep`.

        The agent may be down meanwhile. `until` is in monotonic seconds; 0 ends the hold. Repeating
        the same hold cannot prolong it.
        """
        ...

    def confirm(self, groups: Sequence[str], sent_at: float) -> None:
        """Answer `view().asks`: the store confirmed that these groups belong to this server.

        `sent_at` is when the question was sent. Groups that are frozen may then go on.
        """
        ...

    def end_frozen(self, groups: Sequence[str]) -> None:
        """Kill these groups while they are frozen, because they will not run here any more."""
        ...

    def report(self, *, store: str, proven_at: float | None, generation: int = 0) -> None:
        """Report the store's state, and the send time of the last confirmed lease renewal.

        `proven_at` is in monotonic seconds; None means that nothing new is proven. The report is
        also the agent's sign of life. The heartbeats carry the store's `generation`.
        """
        ...
