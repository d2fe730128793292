"""What a server of a pair needs: its local files, its copy of the spare member, and probes."""

from collections.abc import Sequence
from typing import Protocol

from reconciler.decide.pair.files import Fork, Holder, Memory, Orders, Report, Request, Tickets
from reconciler.decide.pair.view import Histories, Member, SpareState


class PairFiles(Protocol):
    """The files of `decide.pair.files`. Writes are atomic, and raise `OSError`.

    Saving None removes a file. Holder, fork and tickets are durable; the others end with the boot.
    """

    def memory(self) -> Memory | None: ...

    def save_memory(self, memory: Memory | None) -> None: ...

    def orders(self) -> Orders | None: ...

    def save_orders(self, orders: Orders | None) -> None: ...

    def holder(self) -> Holder | None:
        """Return the holder file. A damaged one is returned with an empty `id` and `member`."""
        ...

    async def save_holder(self, holder: Holder | None) -> None: ...

    def fork(self) -> Fork | None: ...

    async def save_fork(self, fork: Fork | None) -> None: ...

    def tickets(self) -> Tickets | None: ...

    async def save_tickets(self, tickets: Tickets) -> None: ...

    def request(self) -> Request | None: ...

    def publish(self, report: Report | None) -> None: ...


class SpareMember(Protocol):
    """This server's copy of the spare member, and direct questions to the members of the pair.

    A supervisor runs the spare whenever there is a holder file and it is not put to sleep. Every
    call has a timeout, and none raises.
    """

    def planned_peer(self) -> str | None:
        """Return the other server without asking the store; None if this one is in no pair."""
        ...

    def forget_peer(self) -> None:
        """Note that the pair has ended, so that `planned_peer` returns None."""
        ...

    def is_asleep(self) -> bool:
        """Return whether `sleep` was called in this boot, and `wake` has not been called since."""
        ...

    async def wake(self) -> None:
        """Let the supervisor start the spare at once. This has no effect without a holder file."""
        ...

    async def lead(self) -> None:
        """Make this server's member the leader, if it is not. The spare talks to no other."""
        ...

    async def sleep(self) -> bool:
        """Stop the spare, and keep it from being started again. Return whether it has ended."""
        ...

    async def state(self, member: str) -> SpareState:
        """Return the state of the local copy of the spare with this member id."""
        ...

    async def ask(self, addresses: Sequence[str], timeout_s: float) -> Member:
        """Return how the member at these addresses responds. That needs no quorum."""
        ...

    async def is_current(self, addresses: Sequence[str]) -> bool:
        """Return whether that member has applied every write committed before this call."""
        ...

    async def compare(self, addresses: Sequence[str]) -> Histories:
        """Compare that member's keys with those of this server's member, at a common revision."""
        ...
