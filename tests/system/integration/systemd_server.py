"""One server that boots its own systemd: systemd-nspawn on an overlay of this machine's files, in
mount, network and PID namespaces of the test's own.

The test speaks to its D-Bus through `/proc/PID/root`. Whatever happens to the test, the kernel ends
the PID namespace with it, and with that everything else.
"""

import os
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from clusterctl.lab import plan
from clusterctl.lab.inside import argv_in_cgroup
from reconciler.adapters.linux.units import SystemdPlaces
from tests.support.packaging.namespaces import OPTIONS, Namespaces, same_machine

PROGRAMS = ("systemd-nspawn", "dbus-daemon", "nsenter", "unshare", "setpriv")
COMMAND_TIMEOUT_S = 30.0
BOOT_S = 40.0
TARGET = "test.target"

# the arguments: room of the test, directory that the server shares with it
BOOT = f"""
set -eu
cd "$1"
mount -t tmpfs none /sys/fs/cgroup  # cgroup2 cannot be mounted directly on top of itself
mount -t cgroup2 none /sys/fs/cgroup
mount -t tmpfs none /run
mkdir disk root
mount -t tmpfs disk disk
mkdir disk/upper disk/work
mount -t overlay overlay -o lowerdir=/,upperdir=disk/upper,workdir=disk/work root
tr -d - </proc/sys/kernel/random/uuid >machine-id
rm -f root/etc/machine-id root/usr/sbin/policy-rc.d
cp machine-id root/etc/machine-id  # without one, every unit is enabled at this first boot
cp -a files/. root/
exec systemd-nspawn -q -D root -b --register=no --keep-unit --machine=systemd --console=pipe \
  --capability=all --resolv-conf=off --timezone=off --link-journal=no --bind="$2" \
  -- --unit={TARGET}
"""


def missing() -> str:
    """Return why such a server cannot boot here, or ""."""
    if os.geteuid() != 0:
        return "needs root"
    for program in PROGRAMS:
        if shutil.which(program) is None:
            return f"{program} is not installed"
    try:
        plan.find_cgroup_root()
    except plan.LabError as error:
        return str(error)
    return ""


def eventually(condition: Callable[[], bool], what: str, timeout_s: float = BOOT_S) -> None:
    """Wait until it holds; fails with `what` after `timeout_s`."""
    deadline = time.monotonic() + timeout_s
    while not condition():
        assert time.monotonic() < deadline, f"not within {timeout_s:.0f} s: {what}"
        time.sleep(0.02)


class SystemdServer:
    """The server. `files` are put into its root directory before it boots."""

    def __init__(self, room: Path, files: dict[str, str]) -> None:
        self.room, self.shared = room, room / "shared"
        self.shared.mkdir()
        self._cgroup = plan.find_cgroup_root() / f"clusterctl-units-{os.getpid()}"
        target = "[Unit]\nRequires=basic.target dbus.socket\nAfter=basic.target dbus.socket\n"
        for name, text in {f"/etc/systemd/system/{TARGET}": target, **files}.items():
            path = room / "files" / name.lstrip("/")
            path.parent.mkdir(parents=True, exist_ok=True)
            if text.startswith("-> "):
                path.symlink_to(text.removeprefix("-> "))
            else:
                path.write_text(text)
                path.chmod(0o755 if text.startswith("#!") else 0o644)
        self._world: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Boot it. Return when D-Bus answers."""
        self._cgroup.mkdir()
        with (self.room / "console").open("wb") as console:
            self._world = subprocess.Popen(
                [
                    *argv_in_cgroup(self._cgroup, ()),
                    *("setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "--net", "--pid"),
                    *("--propagation", "private", "--fork", "--kill-child", "--mount-proc"),
                    *("sh", "-c", BOOT, "sh", str(self.room), str(self.shared)),
                ],
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=console,
                start_new_session=True,
            )
        eventually(self._has_booted, "the server boots")

    def stop(self) -> None:
        """End everything. Kills only what is in the test's own cgroup."""
        if self._world is not None:
            (self._cgroup / "cgroup.kill").write_text("1")
            self._world.wait(10)
        eventually(lambda: "populated 0" in (self._cgroup / "cgroup.events").read_text(), "its end")
        for directory, _, _ in os.walk(self._cgroup, topdown=False):
            Path(directory).rmdir()

    @property
    def places(self) -> SystemdPlaces:
        root = Path(f"/proc/{self._init()}/root")
        return SystemdPlaces(
            bus=f"unix:path={root}/run/dbus/system_bus_socket",
            units=root / "run/systemd/system",
            cgroups=self._cgroup / "payload",
            command=self._enter(),
        )

    def run(self, *argv: str, check: bool = True) -> str:
        """Run a program on the server, as root would."""
        done = subprocess.run(
            [*self._enter(), *argv],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
        if check:
            assert done.returncode == 0, f"{argv}: {done.stderr}{done.stdout}"
        return done.stdout.strip()

    def read(self, path: str) -> str:
        return Path(f"/proc/{self._init()}/root{path}").read_text()

    def _enter(self) -> tuple[str, ...]:
        if not hasattr(self, "_inside"):
            init = self._init()
            assert init, "the server is off"
            self._inside = Namespaces(init, *OPTIONS)
        return self._inside.enter()

    def _init(self) -> int:
        """Return the pid of the server's systemd as this machine numbers it, or 0."""
        try:
            scope = self._cgroup / "payload/init.scope/cgroup.procs"
            init = min(map(int, scope.read_text().split()), default=0)
        except OSError:
            return 0
        return 0 if init and same_machine(init) else init

    def _has_booted(self) -> bool:
        assert self._world is not None
        text = (self.room / "console").read_text(errors="replace")
        assert self._world.poll() is None, f"the server ended: {text[-2000:]}"
        if not self._init():
            return False
        return self.run("systemctl", "is-active", TARGET, check=False) == "active"
