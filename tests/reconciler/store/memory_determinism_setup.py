"""Setup that `test_memory_determinism.py` shares with other tests."""

import asyncio
import selectors
from typing import Any


class _Jump(selectors.SelectSelector):
    """Never blocks: time jumps to the next timer."""

    loop: "VirtualLoop"

    def select(self, timeout: float | None = None) -> Any:
        assert timeout is not None, "deadlock: nothing is scheduled"
        self.loop.moment += max(0.0, timeout)
        return super().select(0)


class VirtualLoop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        self.moment = 0.0
        selector = _Jump()
        super().__init__(selector)
        selector.loop = self

    def time(self) -> float:
        return self.moment
