"""Small state files under /run, which are replaced atomically and readable only by root."""

import json
from pathlib import Path
from typing import Any

from reconciler.files import replace_file


def write_json(path: Path, content: dict[str, Any]) -> None:
    """Replace the file atomically, with mode 0600.

    No fsync is needed, because /run is lost at a reboot anyway.
    """
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    replace_file(path, json.dumps(content))


def read_json(path: Path) -> dict[str, Any] | None:
    """Return the content, or None if there is no such file or it cannot be understood."""
    try:
        content = json.loads(path.read_text())
    except (FileNotFoundError, NotADirectoryError, ValueError):
        return None
    return content if isinstance(content, dict) else None


def json_files(directory: Path) -> list[Path]:
    """Return the `*.json` files of a directory in order, or [] if there is no such directory.

    Raises `OSError` if the directory cannot be read. In Python 3.13, `Path.glob` would return
    nothing in that case. An agent that has run out of file descriptors would then believe that this
    server runs nothing.
    """
    try:
        return sorted(path for path in directory.iterdir() if path.suffix == ".json")
    except (FileNotFoundError, NotADirectoryError):
        return []


def is_there(path: Path) -> bool:
    """Return whether a file exists. Raises `OSError` if that is unknown.

    In Python 3.14, `Path.exists` would return False instead of raising.
    """
    try:
        path.stat()
    except (FileNotFoundError, NotADirectoryError):
        return False
    return True
