"""Runs inside a measured program, and reports how many bytes it has allocated.

`allocations.py` copies this file into a virtual environment, where the project's modules cannot
be imported yet.
"""

import ctypes
import gc
import json
import os
import socket
import sys
import threading
from functools import cache
from pathlib import Path

EXACT = {"PYTHONMALLOC": "malloc", "GLIBC_TUNABLES": "glibc.malloc.tcache_count=0"}
"""`mallinfo2` does not see Python's own allocator, and counts each thread's cache as allocated."""

_MANY_STRINGS = 2**17
_FIELDS = "arena ordblks smblks hblks hblkhd usmblks fsmblks uordblks fordblks keepcost"


class _MallocInfo(ctypes.Structure):
    _fields_ = tuple((name, ctypes.c_size_t) for name in _FIELDS.split())


@cache  # Python may read a .pth file twice
def start(directory: str, modules: tuple[str, ...]) -> None:
    """If this process runs one of `modules`, answer on the socket of that name in `directory`."""
    words = sys.orig_argv
    module = words[words.index("-m") + 1] if "-m" in words[:-1] else ""
    if module not in modules:
        return
    if not EXACT.items() <= os.environ.items():  # both are read only at the start of a process
        os.execve(sys.executable, words, os.environ | EXACT)  # noqa: S606
    path, listener = Path(directory, module), socket.socket(socket.AF_UNIX)
    path.unlink(missing_ok=True)
    listener.bind(str(path))
    listener.listen()
    threading.Thread(target=_serve, args=(listener,), daemon=True).start()


def _serve(listener: socket.socket) -> None:
    mallinfo2 = ctypes.CDLL(None).mallinfo2
    mallinfo2.restype = _MallocInfo
    while True:
        with listener.accept()[0] as connection:
            _reset_caches()
            gc.collect()
            info = mallinfo2()
            connection.sendall(b"%d" % (info.uordblks + info.hblkhd))


def _reset_caches() -> None:
    """Reset the bounded caches of Python and pydantic, whose slow filling looks like a leak."""
    import pydantic_core  # imported late: it is unavailable while .pth files are processed

    strings = [f"{number:06}" for number in range(_MANY_STRINGS)]
    pydantic_core.from_json(json.dumps(strings))  # displaces its 16,384 cached strings
    if sys.version_info[:2] != (3, 12):  # which never frees an interned string
        for number in range(_MANY_STRINGS):  # forces the pending resize of the intern table
            sys.intern(f"meter {number}")
    # The cache of attribute lookups keeps 4,096 names alive.
    (getattr(sys, "_clear_internal_caches", None) or sys._clear_type_cache)()
