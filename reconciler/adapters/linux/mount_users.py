"""Ends the programs that use a directory: `python -m … DIRECTORY GRACE_SECONDS`.

`remote_mounts` runs this as a child process, because inspecting a hanging process may hang too.
"""

import os
import signal
import sys
import time
from contextlib import suppress

from reconciler.adapters.linux.mount_table import users


def end_users(directory: str, grace_s: float) -> None:
    """Terminate the processes that use a directory.

    They get SIGTERM first. Those that remain after `grace_s` seconds get SIGKILL.
    """
    agent = {os.getppid()}
    for number in (signal.SIGTERM, signal.SIGKILL):
        for pid in set(users(directory)) - agent:
            with suppress(ProcessLookupError):
                os.kill(pid, number)
        deadline = time.monotonic() + grace_s
        while set(users(directory)) - agent and time.monotonic() < deadline:
            time.sleep(0.05)


if __name__ == "__main__":
    end_users(sys.argv[1], float(sys.argv[2]))
