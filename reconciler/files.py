"""Replaces a file atomically, so that readers see either the old or the new content.

Standard library only, and no `pathlib`: the heartbeat daemon uses it, too.
"""

import os
from contextlib import suppress


def replace_file(
    path: str | os.PathLike[str], data: bytes | str, *, mode: int = 0o600, durable: bool = False
) -> None:
    """Write `data` beside `path`, then rename it. Raises `OSError`, and leaves nothing behind.

    With `durable`, return only once the change would survive a power loss. Files under /run do not
    need that.
    """
    directory, name = os.path.split(os.fspath(path))
    temporary = os.path.join(directory, f".{name}.{os.urandom(4).hex()}")
    content = data.encode() if isinstance(data, str) else data
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, mode)
    try:
        with os.fdopen(descriptor, "wb") as file:
            os.fchmod(file.fileno(), mode)  # whatever the umask is
            file.write(content)
            if durable:
                file.flush()
                os.fsync(file.fileno())
        os.replace(temporary, path)
    except BaseException:  # leave no partial file behind: it may hold a secret
        with suppress(OSError):
            os.unlink(temporary)
        raise
    if durable:
        sync_directory(directory or ".")


def sync_directory(directory: str | os.PathLike[str]) -> None:
    """Make renames and removals in the directory survive a power loss."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
