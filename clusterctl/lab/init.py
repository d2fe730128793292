"""Runs as PID 1 of a lab server without systemd.

It sets up the mounts, the addresses and the boot id, and then acts as a supervisor.

Forked by board.py into fresh namespaces. Standard library only. The supervisor starts what systemd
starts on a real server: etcd, the agent, and the enrolment service. Those
programs cannot tell that they are in a lab.
"""

import contextlib
import os
import select
import signal
import socket
import sys
import time
import traceback
import uuid
from dataclasses import dataclass, field
from pathlib import Path
from typing import NoReturn

from clusterctl.lab import firmware, kernel, links, plan
from clusterctl.lab.power import Ending

POLL_S = 0.05
SELDOM_S = 0.5
BACKOFF_FIRST_S = 0.1
BACKOFF_LAST_S = 5.0
STABLE_S = 10.0
STAY_AWAY = 75  # as RestartPreventExitStatus= of the agent's unit
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# PID 1 handles the first signal, and must not be terminated by the others.
CHANGED_SIGNALS = (signal.SIGCHLD, signal.SIGTERM, signal.SIGINT, signal.SIGHUP)
DISABLED = Path("/etc/clusterctl/disabled")
WATCHDOG = "/run/watchdog"
# folders of a server that lie in the lab's directory: there, programs out here find them
ROOMS = {
    "/etc/clusterctl": "clusterctl",
    "/var/lib/clusterctl": "state",
    "/var/log/clusterctl": "log",
}


@dataclass(slots=True)
class Service:
    """Describes one supervised program.

    The program starts as soon as every file of `needs` exists. It does not start while
    /etc/clusterctl/disabled/NAME exists, as with a disabled unit.
    """

    name: str
    argv: list[str]
    needs: list[Path]
    real_time_priority: int = 0
    poll_s: float = POLL_S
    pid: int = 0
    started: float = 0.0
    not_before: float = 0.0
    backoff: float = field(default=BACKOFF_FIRST_S)


def main(lab: plan.Plan, node: plan.Node, from_board: int, to_board: int) -> NoReturn:
    """Boot the server and supervise its programs. Never returns; a failure is a crash."""
    try:
        if os.read(from_board, 3) != b"go\n":
            raise OSError("the lab server's board process has exited")
        keys = _mounts(lab, node)
        set_up_network(lab, node)
        kernel.keep_clock()
        boot_id = str(uuid.uuid4())
        firmware.write_boot_id(boot_id)
        os.chdir("/")
        os.write(to_board, f"{boot_id}\n".encode())
        os.close(to_board)
        os.close(from_board)
        _supervise(_services(lab, node), environment(lab), keys)
    except BaseException as error:  # noqa: BLE001 - PID 1 must not unwind into the board's code
        traceback.print_exc()
        with contextlib.suppress(OSError):
            os.write(to_board, f"!{error}\n".encode())
    os._exit(70)


def environment(lab: plan.Plan) -> dict[str, str]:
    """Return the environment of every process of a server; also used by `lab exec`."""
    return {
        "PATH": ":".join([*lab.programs, PATH]),
        "HOME": "/root",
        "LANG": "C.UTF-8",
        "PYTHONPATH": str(lab.source),
        "PYTHONDONTWRITEBYTECODE": "1",
        # lets a test make the wall clock of one server wrong; nobody else's may be touched
        "CLUSTERCTL_WALL_OFFSET_FILE": "/run/clusterctl/wall-offset",
    }


def _services(lab: plan.Plan, node: plan.Node) -> list[Service]:
    if not node.number:
        return []
    configuration = Path("/etc/clusterctl")
    launcher = [lab.python, "-m", "clusterctl.bootstrap.launcher"]
    return [
        Service(
            "etcd",
            [*launcher, "etcd", "--config-file", str(configuration / "etcd.yaml")],
            [configuration / "etcd.yaml"],
            real_time_priority=5,  # its unit gives this only once etcd is ready
        ),
        Service(
            "spare",
            [lab.python, "-m", "reconciler.spare", "etcd"],
            [Path("/var/lib/clusterctl/spare")],
            real_time_priority=5,
            poll_s=SELDOM_S,
        ),
        Service(
            "enrolment",
            [lab.python, "-m", "clusterctl.bootstrap.enrolment"],
            [configuration / "agent.yaml", configuration / "cluster.json"],
        ),
        Service(
            "agent",
            [lab.python, "-m", "reconciler.agent"],
            [configuration / "agent.yaml", lab.source / "reconciler/agent.py"],
        ),
    ]


def _mounts(lab: plan.Plan, node: plan.Node) -> int:
    """Mount all file systems of a server, and return the descriptor for reading SysRq keys.

    The server sees the host's files read-only. Its /etc and /var survive a power cycle. Its /run,
    /tmp and /dev/shm are lost at each power cycle.
    """
    kernel.mount("none", "/", flags=kernel.MS_REC | kernel.MS_PRIVATE)
    own = lab.node_directory(node.name)
    kept = {path: os.open(path, os.O_PATH | os.O_CLOEXEC) for path in lab.visible}
    own_descriptor = os.open(own, os.O_PATH | os.O_CLOEXEC)
    shared = os.open(lab.directory / "shared", os.O_PATH | os.O_CLOEXEC)
    for name in ("etc", "var"):
        upper, work = own / "disk" / name, own / "disk" / f"{name}.work"
        upper.mkdir(parents=True, exist_ok=True)
        work.mkdir(exist_ok=True)
        kernel.mount(
            "lab", f"/{name}", "overlay", 0, f"lowerdir=/{name},upperdir={upper},workdir={work}"
        )
    for target, name in ROOMS.items():
        (own / name).mkdir(exist_ok=True, mode=0o700)
        Path(target).mkdir(parents=True, exist_ok=True)
        kernel.bind(f"/proc/self/fd/{own_descriptor}/{name}", target)
    kernel.bind(f"/proc/self/fd/{shared}", "/srv")
    kernel.read_only_everywhere()
    for target in ("/etc", "/var", "/srv", *ROOMS):
        kernel.writable(target)
    flags = kernel.MS_NOSUID | kernel.MS_NODEV
    for target, mode in (("/run", "755"), ("/tmp", "1777"), ("/dev/shm", "1777")):  # noqa: S108
        kernel.mount("lab", target, "tmpfs", flags, f"mode={mode}")
    for path, descriptor in kept.items():
        if not Path(path).exists():
            Path(path).mkdir(parents=True)
            kernel.bind(f"/proc/self/fd/{descriptor}", path)
        os.close(descriptor)
    if node.number:
        # the machine's own devices, if it has any, must be unreachable
        Path(WATCHDOG).touch()
        kernel.bind(f"/proc/self/fd/{own_descriptor}/watchdog", WATCHDOG)
    for device in Path("/dev").glob("watchdog*"):
        kernel.bind(WATCHDOG if node.number else os.devnull, str(device))
    os.close(own_descriptor)
    os.close(shared)
    keys = _kernel_file_systems()
    if node.bmc_guid:
        firmware.set_smbios(uuid.UUID(node.bmc_guid))
    socket.sethostname(node.name)
    write_names(lab, node)
    return keys


def _kernel_file_systems() -> int:
    flags = kernel.MS_NOSUID | kernel.MS_NODEV
    kernel.mount("proc", "/proc", "proc", flags)
    keys = firmware.make_keys()
    firmware.bind_keys()
    kernel.mount("sysfs", "/sys", "sysfs", flags)
    kernel.mount("cgroup", "/sys/fs/cgroup", "cgroup2", flags)
    return keys


def write_names(lab: plan.Plan, node: plan.Node, root: Path = Path("/")) -> None:
    """Write a server's own name, and the addresses of all servers, into its files below `root`."""
    (root / "etc/hostname").write_text(f"{node.name}\n")
    lines = ["127.0.0.1 localhost", "::1 localhost"]
    lines += [
        f"{address} {each.name}" for each in lab.servers for address in each.addresses.values()
    ]
    (root / "etc/hosts").write_text("\n".join(lines) + "\n")


def set_up_network(lab: plan.Plan, node: plan.Node) -> None:
    """Give the interfaces of this network namespace the server's addresses."""
    lines = ["link set lo up"]
    for network, address in node.addresses.items():
        interface = plan.INTERFACES[network]
        prefix = lab.cidr(network).rpartition("/")[2]
        lines += [f"address add {address}/{prefix} dev {interface}", f"link set {interface} up"]
    links.run_ip(lines)


def _supervise(services: list[Service], environ: dict[str, str], sysrq: int) -> NoReturn:
    """Restart services that exit, reap orphans, and handle SysRq requests. Never returns."""
    wake_read, wake_write = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.set_wakeup_fd(wake_write, warn_on_full_buffer=False)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    for number in CHANGED_SIGNALS[1:]:
        signal.signal(number, signal.SIG_IGN)
    while True:
        _reap(services)
        pending = [each for each in services if not each.pid and not _start(each, environ)]
        timeout = min((POLL_S if each.started else each.poll_s for each in pending), default=None)
        readable, _, _ = select.select([wake_read, sysrq], [], [], timeout)
        if wake_read in readable:
            with contextlib.suppress(BlockingIOError):
                os.read(wake_read, 4096)
        if sysrq in readable:
            _end(firmware.ending(os.read(sysrq, 64)))


def _end(how: Ending | None) -> None:
    """Reboot, crash or power off this server, as requested through its SysRq trigger."""
    if how is Ending.RESET:
        kernel.reboot(kernel.RB_AUTOBOOT)
    if how is Ending.POWERED_OFF:
        kernel.reboot(kernel.RB_POWER_OFF)
    if how is Ending.CRASHED:
        os._exit(70)


def _start(service: Service, environ: dict[str, str]) -> bool:
    """Start a service if it is ready to start. Return False if it has to wait."""
    now = time.monotonic()
    if now < service.not_before or not all(path.exists() for path in service.needs):
        return False
    if (DISABLED / service.name).exists():
        return False
    log = Path(f"/var/log/clusterctl/{service.name}.log")
    descriptor = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
    pid = os.fork()
    if pid == 0:
        _become(service, descriptor, environ)
    os.close(descriptor)
    service.pid, service.started = pid, now
    return True


def _become(service: Service, log: int, environ: dict[str, str]) -> NoReturn:
    try:
        os.setsid()
        signal.set_wakeup_fd(-1)
        # an ignored signal stays ignored over exec: programs expect none to be
        for number in (*CHANGED_SIGNALS, signal.SIGPIPE, signal.SIGXFSZ):
            signal.signal(number, signal.SIG_DFL)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(log, 1)
        os.dup2(log, 2)
        if service.real_time_priority:
            with contextlib.suppress(OSError):  # where it is refused, slow is better than absent
                os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(service.real_time_priority))
        os.execvpe(service.argv[0], service.argv, environ)  # noqa: S606
    except OSError as error:
        sys.stderr.write(f"{service.argv[0]}: {error}\n")
    os._exit(127)


def _reap(services: list[Service]) -> None:
    while True:
        try:
            pid, status = os.waitpid(-1, os.WNOHANG)
        except ChildProcessError:
            return
        if pid == 0:
            return
        now = time.monotonic()
        for service in services:
            if service.pid == pid:
                if now - service.started > STABLE_S:
                    service.backoff = BACKOFF_FIRST_S
                stay_away = os.waitstatus_to_exitcode(status) == STAY_AWAY
                service.pid = 0
                service.not_before = float("inf") if stay_away else now + service.backoff
                service.backoff = min(service.backoff * 2, BACKOFF_LAST_S)
