"""Checks file systems before a mount, and after one that failed.

Only safe repairs are made automatically: the journal is replayed, and e2fsck fixes what it
considers safe (-p).
"""

from reconciler.adapters.linux import blank
from reconciler.adapters.linux.command import OUTPUT_LIMIT, failed, run
from reconciler.ports.host import HostError

_BEFORE = dict.fromkeys(("ext2", "ext3", "ext4"), ("e2fsck", "-p"))
_FULL = {kind: (*command, "-f") for kind, command in _BEFORE.items()}
_AFTER = {**_FULL, "xfs": ("xfs_repair",)}
"""xfs and btrfs check themselves when they are mounted. xfs_repair refuses to drop a log."""


async def before_mount(device: str, kind: str, *, full: bool, timeout_s: float) -> None:
    """Check a file system before a mount. Raises `HostError`.

    This is quick unless `full` is set: a clean file system is not read completely.
    """
    command = (_FULL if full else _BEFORE).get(kind)
    if command is not None:
        await _check(command, device, timeout_s)


async def after_failure(device: str, kind: str, timeout_s: float) -> bool:
    """Check a file system after a failed mount. Raises `HostError`.

    Return False if there is no check program for this type of file system.
    """
    command = _AFTER.get(kind)
    if command is None:
        return False
    await _check(command, device, timeout_s)
    return True


async def _refuse_other_content(checker: str, device: str) -> None:
    """Raise `HostError` if the disk holds something that the program `checker` is not made for.

    The program could find a backup superblock of an earlier file system, and restore that one.
    """
    found = await blank.signatures(device)
    kinds = {kind for kind, command in _AFTER.items() if command[0] == checker}
    if found and kinds.isdisjoint(found):
        raise HostError(f"{device} is not checked with {checker}, because it holds {found[0]}")


async def _check(command: tuple[str, ...], device: str, timeout_s: float) -> None:
    await _refuse_other_content(command[0], device)
    code, output = await run([*command, device], timeout_s, limit=OUTPUT_LIMIT)
    # 1 means that e2fsck has corrected errors, but that xfs_repair has given up.
    if code and (command[0], code) != ("e2fsck", 1):
        raise failed(f"{command[0]} found errors on {device}", output)
