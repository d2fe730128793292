"""Finds the files that a process has open for writing."""

import fcntl
import os
import signal
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from reconciler.procfs import ProcPath, process_directories


def being_written(folder: Path, names: Iterable[str]) -> Iterator[str]:
    """Yield the files that a process has open for writing.

    This is tested with file leases (`fcntl`), or by scanning the processes if leases are
    unavailable.
    """
    unknown = {}
    for name in names:
        written = _refuses_lease(folder / name)
        if written:
            yield name
        elif written is None:
            unknown[os.path.realpath(folder / name)] = name
    if unknown:
        yield from _written_by_processes(unknown)


def _refuses_lease(path: Path) -> bool | None:
    """Return whether the kernel refuses a read lease because the file has a writer.

    Return None if leases are unavailable, as for another user's file.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        # A writer that arrives right now is announced by a signal, and SIGIO would end us.
        fcntl.fcntl(descriptor, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_RDLCK)
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    except BlockingIOError:
        return None if _is_remote(os.fstat(descriptor).st_dev) else True
    except OSError:
        return None
    finally:
        os.close(descriptor)
    return False


def _written_by_processes(names: Mapping[str, str]) -> Iterator[str]:
    """Yield the files, given by real path, that a visible process has open for writing.

    Paths are compared, because accessing the open file itself may hang on a dead mount.
    """
    for process in process_directories():
        with suppress(OSError):  # it has ended, or is another user's
            for link in (process / "fd").iterdir():
                with suppress(OSError):
                    name = names.get(link.readlink())
                    if name and _may_write(process / "fdinfo" / link.name):
                        yield name


def _may_write(fdinfo: ProcPath) -> bool:
    flags = fdinfo.read_text().partition("flags:")[2].split()
    return not flags or int(flags[0], 8) & os.O_ACCMODE != os.O_RDONLY


def _is_remote(device: int) -> bool:
    """Return whether the file system is NFS or SMB, which refuse leases even if a file has no
    writer.
    """
    number = f"{os.major(device)}:{os.minor(device)}"
    mounts = Path("/proc/self/mountinfo").read_text(errors="replace").splitlines()
    kinds = (line.partition(" - ")[2] for line in mounts if line.split()[2] == number)
    return any(kind.startswith(("nfs", "cifs", "smb")) for kind in kinds)
