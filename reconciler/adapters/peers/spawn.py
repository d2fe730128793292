"""Starts, connects to and stops the heartbeat daemon. `pulse_peers` uses this."""

import os
import signal
import socket
import struct
from pathlib import Path

from reconciler import children, syscalls

_PEER_CREDENTIALS = 12
MAX_MESSAGE = 256 * 1024


def spawn_pulse(socket_path: Path, state_path: Path | None, log_path: Path | None) -> int:
    """Start a heartbeat daemon that outlives this process, and return its PID.

    It has its own session, and inherits nothing but the log. It exits by itself if another daemon
    holds the socket. Raises `OSError`.
    """
    argv = children.command("reconciler.pulse", "--socket", str(socket_path))
    if state_path is not None:
        argv += ["--state", str(state_path)]
    log = str(log_path) if log_path is not None else None
    append = os.O_WRONLY | os.O_CREAT | os.O_APPEND
    actions: list[tuple[int, int, str, int, int] | tuple[int, int, int]] = [
        (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
        (os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0),
    ]
    if log is not None:
        actions.append((os.POSIX_SPAWN_OPEN, 2, log, append, 0o600))
    return syscalls.spawn_in_session(
        argv,
        children.environment(),
        file_actions=actions,
        setsigmask=[],
        setsigdef=[signal.SIGTERM, signal.SIGINT, signal.SIGCHLD],
    )


def try_connect(path: Path) -> socket.socket:
    """Return a connection to the heartbeat daemon on this socket. Raises `OSError`."""
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    try:
        sock.setblocking(False)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, MAX_MESSAGE)
        sock.connect(str(path))
    except OSError:
        sock.close()
        raise
    return sock


def is_running(pid: int) -> bool:
    """Return whether the process exists and is not a zombie."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8", errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        return False
    return stat.rpartition(")")[2].split()[0] not in "ZX"


def has_ended(pid: int) -> bool:
    """Return whether the child process `pid` has exited, and reap it if so."""
    try:
        return os.waitpid(pid, os.WNOHANG)[0] == pid
    except ChildProcessError:
        return True


def pulse_pid(sock: socket.socket) -> int:
    """Return the pid of the process at the other end of a unix socket."""
    raw = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _PEER_CREDENTIALS)
    pid, _, _ = struct.unpack("=iII", raw)
    return int(pid)


def kill_pulse(pid: int) -> bool:
    """Send SIGKILL to `pid` if it is a heartbeat daemon. Return False if it is not, or is gone."""
    try:
        descriptor = syscalls.pidfd_open(pid)
    except OSError:
        return False
    try:
        # Read this after the descriptor was opened, so that the pid cannot belong to another
        # process.
        command = Path(f"/proc/{pid}/cmdline").read_bytes()
        if b"reconciler.pulse" not in command:
            return False
        syscalls.pidfd_send_signal(descriptor, signal.SIGKILL)
    except OSError:
        return False
    finally:
        os.close(descriptor)
    return True


def lock_holder(socket_path: Path) -> int | None:
    """Return the PID that the heartbeat daemon wrote to its lock file, or None."""
    try:
        return int(Path(f"{socket_path}.lock").read_text(encoding="ascii"))
    except (OSError, ValueError):
        return None
