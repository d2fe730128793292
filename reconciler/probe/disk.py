"""Reads or writes a disk with direct I/O, or checks that it is ready, in a forked child."""

import errno
import mmap
import os
import random
import stat
from collections.abc import Callable, Mapping
from typing import Any

from reconciler.disks import device, scsi
from reconciler.probe.answer import Answer, bad, good, unknown
from reconciler.probe.child import NoAnswer, answer_of

BLOCK = 4096
_CHUNK = 1 << 20
_MARK = b"clusterctl disk monitor\n"


async def probe(settings: Mapping[str, Any], timeout_s: float) -> Answer:
    """Run one disk probe and return its result.

    The setting `action` is "write", "read" or "ready", and `path` is the file or device. "write"
    also uses `bytes`, `full_is_fault` and `mount`; nothing is written unless a file system is
    mounted on `mount`. "ready" uses `minimum`, the number of paths that must be ready.
    """
    what = (str(settings["action"]), str(settings["path"]))
    try:
        return await answer_of(what, lambda: _act(settings), timeout_s)
    except NoAnswer as error:
        if error.hangs_s is not None:
            return bad(f"I/O has been hanging for {error.hangs_s:.0f} s")
        return bad(f"the disk did not answer within {timeout_s:g} s")


def _act(settings: Mapping[str, Any]) -> Answer:
    actions: Mapping[str, Callable[[Mapping[str, Any]], Answer]] = {
        "write": write,
        "read": read,
        "ready": ready,
    }
    try:
        return actions[str(settings["action"])](settings)
    except OSError as error:
        return bad(f"{settings['path']}: {error.strerror}")


def write(settings: Mapping[str, Any]) -> Answer:
    """Write a test file, read it back, and compare the two. Raises `OSError`."""
    path, size = str(settings["path"]), int(settings["bytes"])
    mount = settings.get("mount")
    if mount and not os.path.ismount(str(mount)):
        return bad(f"nothing is mounted on {mount}")
    descriptor, direct = _open(path, os.O_RDWR | os.O_CREAT | os.O_DSYNC | os.O_NOFOLLOW)
    try:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            return bad(f"{path} is not a file")
        # On a mounted disk the monitor has chosen the name itself.
        if not mount and not _is_probe_file(descriptor, size):
            return unknown(f"{path} holds other data, and is not overwritten: set a new `file`")
        pattern = _MARK + os.urandom(BLOCK - len(_MARK))
        buffer = _buffer(min(size, _CHUNK))
        for at in range(0, len(buffer), BLOCK):
            buffer[at : at + BLOCK] = pattern
        try:
            _each(size, len(buffer), lambda at, view: os.pwritev(descriptor, [view], at), buffer)
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT) or settings["full_is_fault"]:
                raise
            return good("the disk is full")
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        found = _buffer(len(buffer))

        def compare(at: int, view: memoryview) -> int:
            count = os.preadv(descriptor, [view], at)
            if view[:count] != memoryview(buffer)[:count]:
                raise OSError(errno.EIO, "the data read back differs from what was written")
            return count

        _each(size, len(found), compare, found)
    finally:
        os.close(descriptor)
    how = (
        ""
        if direct
        else " (direct I/O is not supported, so the data may have been read from the cache)"
    )
    return good(f"{size} bytes written and read{how}")


def _is_probe_file(descriptor: int, size: int) -> bool:
    """Return whether a probe has written the file, or a crash has left it empty or zeroed."""
    length, head = os.fstat(descriptor).st_size, _buffer(2 * BLOCK)
    os.preadv(descriptor, [head], 0)
    first, second = head[:BLOCK], head[BLOCK:]
    if not length or first.startswith(_MARK):
        return True
    if not any(first) and length <= size:
        whole = _buffer(size)
        os.preadv(descriptor, [whole], 0)
        rest = whole[:].lstrip(b"\0")
        return not rest or rest.startswith(_MARK)
    # Releases up to 0.2.0 repeated one random block, without a mark.
    return len(set(first)) > 250 and (first == second or length == size == BLOCK)


def read(settings: Mapping[str, Any]) -> Answer:
    """Read from a random position on a device. Raises `OSError`."""
    path, wanted = str(settings["path"]), int(settings["bytes"])
    descriptor, direct = _open(path, os.O_RDONLY)
    try:
        size = os.lseek(descriptor, 0, os.SEEK_END)
        count = min(wanted, size // BLOCK * BLOCK)
        if not count:
            return bad(f"{path} is smaller than {BLOCK} bytes")
        first = random.randrange((size - count) // BLOCK + 1) * BLOCK  # noqa: S311 - any place
        buffer = _buffer(min(count, _CHUNK))
        step = len(buffer)
        _each(count, step, lambda at, view: os.preadv(descriptor, [view], first + at), buffer)
    finally:
        os.close(descriptor)
    return good(f"{count} bytes read{'' if direct else ' (direct I/O is not supported)'}")


def ready(settings: Mapping[str, Any]) -> Answer:
    """Send SCSI TEST UNIT READY on every path of a device. Raises `OSError`."""
    try:
        paths = [
            path for unit in device.units(device.node_of(str(settings["path"]))) for path in unit
        ]
        answers = {path: scsi.patient(scsi.Device(path), scsi.TEST_UNIT_READY) for path in paths}
    except device.Unusable as error:
        return bad(str(error))
    except scsi.NoScsi as error:
        return unknown(str(error))
    return judge(answers, int(settings["minimum"]))


def judge(answers: Mapping[str, scsi.Answer], minimum: int) -> Answer:
    """Return the probe result for the TEST UNIT READY responses of a disk's paths.

    At least `minimum` paths must be ready. A reservation held by another server is not a fault.
    """
    fine = [p for p, said in answers.items() if said.is_good or said.status == scsi.CONFLICT]
    told = "; ".join(f"{path}: {said}" for path, said in answers.items() if path not in fine)
    text = f"{len(fine)} of {len(answers)} paths are ready"
    if len(fine) >= minimum:
        return good(text, told)
    return bad(f"{text}, {minimum} wanted{told and '; '}{told}", told)


def _open(path: str, flags: int) -> tuple[int, bool]:
    """Open the file. Return the descriptor, and whether it bypasses the page cache."""
    try:
        return os.open(path, flags | os.O_DIRECT | os.O_CLOEXEC, 0o600), True
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
    return os.open(path, flags | os.O_CLOEXEC, 0o600), False


def _buffer(size: int) -> mmap.mmap:
    """Return a buffer that is aligned for direct I/O."""
    return mmap.mmap(-1, size)


def _each(size: int, step: int, act: Callable[[int, memoryview], int], buffer: mmap.mmap) -> None:
    """Read or write `size` bytes by calling `act` for each chunk of `step` bytes.

    Raises `OSError` if a chunk fails or is transferred only in part.
    """
    with memoryview(buffer) as whole:
        for at in range(0, size, step):
            with whole[: min(step, size - at)] as part:
                if act(at, part) != len(part):
                    raise OSError(errno.EIO, os.strerror(errno.EIO))
