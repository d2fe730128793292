"""Forks and executes one program for the supervisor, with its own session, cgroup, user and log."""

import ctypes
import errno
import grp
import json
import os
import pwd
import select
import signal
import warnings  # noqa: F401 - `execvpe` imports it, which may fail after the change of user
from contextlib import suppress
from dataclasses import dataclass

from reconciler.runner import cgroup as cgroups

LAUNCH_TIMEOUT_S = 10.0
_PR_SET_PDEATHSIG = 1
_PR_SET_CHILD_SUBREAPER = 36
_LIBC = ctypes.CDLL(None, use_errno=True)
_CATCHABLE = tuple(map(int, signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}))
_READ_AHEAD_BYTES = 64 << 20


class LaunchError(Exception):
    """The program could not be executed. The message says why."""


class LaunchTimeout(LaunchError):
    """The start of the program hung, for example on a dead network mount."""


@dataclass(frozen=True)
class Identity:
    """The user and groups that a program runs as. A field that is None keeps the supervisor's."""

    uid: int | None
    gid: int | None
    groups: tuple[int, ...] | None
    home: dict[str, str]


def identity(user: str | None, group: str | None) -> Identity:
    """Look up a user and a group by name or number. Raises `LaunchError`."""
    try:
        gid = None if group is None else _gid(group)
        if user is None:
            return Identity(None, gid, None if gid is None else (gid,), {})
        entry = pwd.getpwuid(int(user)) if user.isdigit() else pwd.getpwnam(user)
    except KeyError as error:
        raise LaunchError(f"user or group does not exist: {error.args[0]}") from error
    primary = entry.pw_gid if gid is None else gid
    names = {"USER": entry.pw_name, "LOGNAME": entry.pw_name, "HOME": entry.pw_dir}
    groups = tuple(os.getgrouplist(entry.pw_name, primary))
    return Identity(entry.pw_uid, primary, groups, names)


def _gid(group: str) -> int:
    return int(group) if group.isdigit() else grp.getgrnam(group).gr_gid


def become_subreaper() -> None:
    """Make this process adopt the orphans of its workload. Raises `LaunchError`."""
    if _LIBC.prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        raise LaunchError(f"cannot become a child subreaper: {os.strerror(ctypes.get_errno())}")


def read_ahead(program: str, path: str, directory: str) -> None:
    """Ask the kernel to preload a program's file into the page cache, if the file exists."""
    for place in [""] if "/" in program else path.split(":"):
        file = os.path.join(directory, place, program)
        if os.path.isfile(file):
            with suppress(OSError), open(file, "rb", buffering=0) as opened:
                os.posix_fadvise(opened.fileno(), 0, _READ_AHEAD_BYTES, os.POSIX_FADV_WILLNEED)
            return


def launch(
    command: list[str],
    environment: dict[str, str],
    directory: str,
    who: Identity,
    output: int,
    cgroup: str | None,
    stdin: int | None = None,
    timeout_s: float = LAUNCH_TIMEOUT_S,
    cancel_on: tuple[int, ...] = (),
) -> int:
    """Execute a program, and return its pid once it runs.

    A readable descriptor in `cancel_on` ends the wait like the timeout. If this raises
    `LaunchError`, nothing runs.
    """
    report, answer = os.pipe2(os.O_CLOEXEC)
    pid = os.fork()
    if pid == 0:
        try:
            os.close(report)
            _become(command, environment, directory, who, output, cgroup, stdin)
        except BaseException as error:  # noqa: BLE001 - this process must end here in any case
            with suppress(OSError):
                os.write(answer, _sentence(error, command[0], directory).encode()[:4000])
        os._exit(127)
    os.close(answer)
    ready = report in select.select([report, *cancel_on], [], [], timeout_s)[0]
    problem = (
        os.read(report, 4096).decode(errors="replace") if ready else "the program's start timed out"
    )
    os.close(report)
    if problem:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        with suppress(ChildProcessError):
            os.waitpid(pid, 0)
        raise LaunchError(problem) if ready else LaunchTimeout(problem)
    return pid


def _become(
    command: list[str],
    environment: dict[str, str],
    directory: str,
    who: Identity,
    output: int,
    cgroup: str | None,
    stdin: int | None,
) -> None:
    holder = os.getppid()
    os.setsid()
    if cgroup is not None:
        cgroups.enter(cgroup)
    with suppress(OSError), open("/proc/self/oom_score_adj", "w") as file:
        file.write("0")
    # What a shell starts in the background ignores SIGINT and SIGQUIT, with which databases and web
    # servers end gracefully.
    for number in _CATCHABLE:
        _LIBC.signal(number, None)  # SIG_DFL, without the enums that `signal.signal` makes
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    os.umask(0o022)
    null = os.open("/dev/null", os.O_RDONLY)
    os.dup2(null if stdin is None else stdin, 0)
    os.dup2(output, 1)
    os.dup2(output, 2)
    # Its user may be allowed to be there, but not in the directories above.
    place: int | str = directory
    with suppress(PermissionError):
        place = os.open(directory, os.O_PATH | os.O_CLOEXEC)
    if who.gid is not None:
        os.setgroups(who.groups or ())
        os.setresgid(who.gid, who.gid, who.gid)
    if who.uid is not None:
        os.setresuid(who.uid, who.uid, who.uid)
    os.chdir(place)
    # If the supervisor is killed, its program dies too. Set this after the change of user, which
    # clears it.
    _LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    if os.getppid() != holder:
        os._exit(127)
    os.execvpe(command[0], command, {**who.home, **environment})  # noqa: S606 - argv list, no shell


def _sentence(error: BaseException, program: str, directory: str) -> str:
    if isinstance(error, OSError):
        reason = os.strerror(error.errno) if error.errno else str(error)
        if error.errno == errno.ENOENT and error.filename == directory:
            return f"working directory {json.dumps(directory)} does not exist"
        return f"can't execute {json.dumps(program)}: {reason}"
    return f"can't execute {json.dumps(program)}: {type(error).__name__}"
