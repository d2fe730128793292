"""The agent's interface to the heartbeat daemon and its view of the other servers."""

from collections.abc import Sequence
from typing import Protocol

from reconciler.decide.hearing import PathView, PeersView, PeerView

__all__ = ["PathView", "PeerView", "Peers", "PeersView"]


class Peers(Protocol):
    """The agent's link to the heartbeat daemon."""

    def view(self) -> PeersView:
        """Return the latest heartbeat status of the other servers. Never blocks."""
        ...

    async def changed(self) -> None:
        """Wait until the heartbeat status of another server changes.

        That happens when a server becomes suspect or silent, is heard again, or sends a new boot id
        or report.
        """
        ...

    def hold(self, wanted: bool) -> None:
        """Tell the heartbeat daemon whether the dead-man deadline must be enforced.

        `wanted` is True while resources may run here that must be killed at that deadline.
        `view().holds` shows when the daemon has received the setting.
        """
        ...

    def set_self_fencing(self, wanted: bool) -> None:
        """Tell the heartbeat daemon whether to fence this server if it becomes isolated.

        Self-fencing is required while a group may run here that other servers would take over after
        a timeout. `view().self_fencing` shows when the daemon has received the setting.
        """
        ...

    def stretch(self, hold: str, until: float) -> None:
        """Tell the heartbeat daemon about a `clusterctl agent hold`.

        Until the hold ends, the daemon does not kill groups with `onStoreLoss: keep`, even if the
        agent is down. `until` is in monotonic seconds; 0 ends the hold. Repeating the same hold
        cannot prolong it.
        """
        ...

    def confirm(self, groups: Sequence[str], sent_at: float) -> None:
        """Tell the heartbeat daemon that the store confirmed this server owns these groups.

        This answers the request in `view().asks`. `sent_at` is when the query was sent to the
        store. The daemon may then thaw any of these groups that are frozen.
        """
        ...

    def end_frozen(self, groups: Sequence[str]) -> None:
        """Kill the frozen processes of these groups, which will not run on this server any more."""
        ...

    def report(self, *, store: str, proven_at: float | None, generation: int = 0) -> None:
        """Tell the heartbeat daemon the store's state and the time of the last lease renewal.

        `proven_at` is in monotonic seconds; None means that nothing new is proven. The report is
        also the agent's sign of life. The heartbeats carry the store's `generation`.
        """
        ...

    def tell_pair(self, word: str, *, keeps: bool) -> None:
        """Have the heartbeats carry this server's state in a pair; see `decide.pair.word`.

        While `keeps` is set, the heartbeat daemon acts as if it heard a majority.
        """
        ...
