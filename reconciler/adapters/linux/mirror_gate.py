"""Keeps this server's mirrors from connecting, by giving them keys that no other server has.

Both engines check the key at each handshake, and only then. So the gate applies to engines that
already run, in both directions and without the agent, and it interrupts no replication.
"""

import secrets
from collections.abc import Callable


class Gate:
    """`is_closed` is asked whenever a key is derived, so no engine starts with the wrong one."""

    def __init__(self) -> None:
        self.is_closed: Callable[[], bool] = lambda: False
        self._own = secrets.token_hex(16)

    def salt(self) -> str:
        """Return what is appended to a mirror's name when its key is derived."""
        return f"\0{self._own}" if self.is_closed() else ""
