"""The stores that the contract suite runs on; one real etcd cluster serves a whole test run."""

from collections.abc import Awaitable, Callable

from reconciler.ports.store import Store


class Rig:
    """One store under test: `client` opens further clients, `compact` forgets the history."""

    def __init__(
        self,
        client: Callable[[], Store],
        compact: Callable[[int], Awaitable[None]],
        root: str,
    ) -> None:
        self.client = client
        self.compact = compact
        self.root = root
        self.store = client()
