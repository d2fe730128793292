"""Keeps Ctrl-C and test timeouts from ending a cleanup halfway."""

import contextlib
import signal
import threading
from collections.abc import Iterator

# In the order of delivery: pytest-timeout's SIGALRM ends only one test, and must not hide Ctrl-C.
DEFERRED = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGALRM)


@contextlib.contextmanager
def deferred_signals() -> Iterator[None]:
    """Deliver the signals that end a run only after the block.

    They cannot end a block that hangs, so each of its steps needs a timeout.
    """
    if threading.current_thread() is not threading.main_thread():
        yield  # only the main thread can set handlers
        return
    received: set[int] = set()
    # Not a signal mask: the kernel would deliver the signal to another thread.
    before = {one: signal.signal(one, lambda number, _: received.add(number)) for one in DEFERRED}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        for number in filter(received.__contains__, DEFERRED):
            signal.raise_signal(number)
