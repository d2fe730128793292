"""Tells multipathd which key this server has registered.

multipathd then registers a repaired path before it uses the path again. The unit refuses writes
over an unregistered path, which a file system takes for a dead disk.

multipathd does this only while the key is still registered, so a preempted server cannot regain
access this way. Without the daemon, or without `reservation_key file` in /etc/multipath.conf,
nothing happens.
"""

import subprocess
from collections.abc import Iterable

_TIMEOUT_S = 5.0


def keep_registered(maps: Iterable[str], key: int) -> None:
    """Tell multipathd the reservation key of `maps`, which are kernel names such as dm-3."""
    for name in maps:
        # aptpl: the last registration decides for all of them whether they survive a power loss of
        # the storage. A unit that does not support this refuses it, and the path stays as it was.
        if _told("setprkey", "map", name, "key", f"{key:#x}:aptpl"):
            _told("setprstatus", "map", name)


def forget(maps: Iterable[str]) -> None:
    """Make multipathd forget the reservation key of `maps`.

    Call this before the key is unregistered. Otherwise multipathd would register the key again on a
    path that recovers in between.
    """
    for name in maps:
        _told("unsetprstatus", "map", name)
        _told("unsetprkey", "map", name)


def _told(*words: str) -> bool:
    try:
        done = subprocess.run(
            ["multipathd", *words],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=_TIMEOUT_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired):
        return False
    return done.returncode == 0 and done.stdout.startswith(b"ok")
