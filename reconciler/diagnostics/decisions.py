"""Stores this server's recent decisions. Each file holds a summary, then the full decision."""

import base64
import json
import os
import zlib
from contextlib import suppress
from pathlib import Path

from reconciler.diagnostics.log_file import Line
from reconciler.files import replace_file

KEPT = 500
_FOLDER = "decisions"


def write(state_directory: Path, name: str, wall: float, summary: str, whole: str) -> None:
    """Store one decision, and remove the oldest stored decisions. Raises `OSError`.

    The caller must choose `name` so that the names sort by time.
    """
    folder = state_directory / _FOLDER
    folder.mkdir(mode=0o700, exist_ok=True)
    # No `Path` for these names: it interns them, and Python 3.12 never frees an interned string.
    for old in sorted(os.listdir(folder))[: 1 - KEPT]:  # noqa: PTH208
        with suppress(FileNotFoundError):
            os.unlink(f"{folder}/{old}")  # noqa: PTH108
    packed = base64.b64encode(zlib.compress(whole.encode())).decode()
    replace_file(f"{folder}/{name}", f"{json.dumps([wall, summary])}\n{packed}")


def read(state_directory: Path, name: str) -> list[Line]:
    """Return (time, name, summary) for each stored decision.

    If `name` is given, return only that decision, in full and in the form that `unpack` reads.
    """
    found = []
    for path in sorted((state_directory / _FOLDER).glob(name or "[0-9]*")):
        with suppress(OSError, ValueError), path.open() as file:  # a power loss may empty one
            wall, summary = json.loads(file.readline())
            found.append((wall, path.name, file.readline() if name else summary))
    return found


def unpack(packed: str) -> str:
    """Unpack a stored decision. Raises `ValueError` if it is damaged."""
    try:
        return zlib.decompress(base64.b64decode(packed)).decode()
    except zlib.error as error:
        raise ValueError(str(error)) from None
