"""The way into the namespaces of a process that is no process of this machine's own PID namespace:
a `reboot` meant for a server must never reach the machine that runs the tests."""

import os
from contextlib import ExitStack
from pathlib import Path

OWN = Path("/proc/self/ns/pid")
OPTIONS = {
    "mnt": "--mount",
    "uts": "--uts",
    "ipc": "--ipc",
    "net": "--net",
    "pid": "--pid",
    "cgroup": "--cgroup",
}


def same_machine(pid: int) -> bool:
    """Return whether a process shares our PID namespace, where `reboot` ends this machine."""
    return Path(f"/proc/{pid}/ns/pid").stat().st_ino == OWN.stat().st_ino


class Namespaces:
    """Namespaces of `pid`, held open: a pid may be somebody else's a moment later, these may not.
    Raises `RuntimeError` for a process of this machine."""

    def __init__(self, pid: int, *kinds: str) -> None:
        self._held = ExitStack()
        self._files: dict[str, int] = {}
        for kind in {*kinds, "pid"}:
            self._files[kind] = os.open(f"/proc/{pid}/ns/{kind}", os.O_RDONLY | os.O_CLOEXEC)
            self._held.callback(os.close, self._files[kind])
        if os.fstat(self._files["pid"]).st_ino == OWN.stat().st_ino:
            self.close()
            raise RuntimeError(f"process {pid} belongs to this machine, not to a test's server")

    def enter(self, *options: str) -> tuple[str, ...]:
        """Return the words before a command that is to run there; valid until `close`."""
        own = f"/proc/{os.getpid()}/fd"
        spaces = (f"{OPTIONS[kind]}={own}/{file}" for kind, file in self._files.items())
        return ("nsenter", *spaces, *options, "--")

    def close(self) -> None:
        """Let go of them."""
        self._held.close()

    def __enter__(self) -> "Namespaces":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
