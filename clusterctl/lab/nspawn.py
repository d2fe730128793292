"""Boots the systemd of a lab server, in a container of systemd-nspawn. Called by board.py.

The server's disk is an overlay on the host's files. The container and nspawn's state files are in a
separate mount namespace, so they disappear together. nspawn does not use the host's systemd or
D-Bus. This module uses only the standard library.
"""

import contextlib
import os
import select
import signal
import socket
import uuid
from pathlib import Path

from clusterctl.lab import disk, firmware, init, kernel, plan
from clusterctl.lab.power import Ending
from reconciler import syscalls

ROOT = Path("/run/root")
# folders that may be file systems of their own, which a copy of / does not have
SEPARATE = ("/usr", "/opt", "/var", "/var/lib", "/var/log", "/home")
NOTIFY = "/run/notify"
LOOK_S = 1.0
LEADER = b"X_NSPAWN_LEADER_PID="
# the exit status of nspawn when the server restarts or switches itself off; others are crashes
ENDINGS = {133: Ending.RESET, 0: Ending.POWERED_OFF}
# devices of this machine that a server uses, beside the harmless ones of every container
DEVICES = ("fuse", "kvm", "loop-control", "vhost-net", "vhost-vsock")


def container(root: Path, name: str, *options: str) -> list[str]:
    """Return the command that runs a server on the files below `root`.

    The caller appends the program for the server's process 1.
    """
    return [
        *("systemd-nspawn", "--quiet", f"--directory={root}", f"--machine={name}"),
        # without these two it asks this machine's systemd for a scope
        *("--register=no", "--keep-unit"),
        # servers mount file systems and take real-time priority; the clock is this machine's
        *("--capability=all", "--drop-capability=CAP_SYS_TIME"),
        # NFS-Ganesha opens files by handle, as it can on lab servers without systemd
        "--system-call-filter=open_by_handle_at",
        *(f"--hostname={name}", "--console=pipe", "--link-journal=no"),
        *("--resolv-conf=off", "--timezone=off", *options),
    ]


def run(lab: plan.Plan, node: plan.Node, from_board: int, to_board: int) -> Ending:
    """Boot a server, wait until it stops, and return an `Ending` that says how it stopped.

    Progress is reported to the board process. The first report is the pid whose network namespace
    needs the network interfaces. After the boot, the boot id and the pid of the server's init
    follow.
    """
    kernel.unshare(kernel.CLONE_NEWNS | kernel.CLONE_NEWNET)
    os.write(to_board, f"{os.getpid()}\n".encode())
    if os.read(from_board, 3) != b"go\n":
        raise OSError("the lab server's board process has exited")
    os.close(from_board)
    init.set_up_network(lab, node)
    cgroup = os.open(lab.cgroup / node.name, os.O_PATH | os.O_CLOEXEC)  # a mount may hide it next
    _mount(lab, node)
    disk.prepare(lab, node, ROOT)
    keys = firmware.make_keys()
    boot_id = str(uuid.uuid4())
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    listener.bind(NOTIFY)
    nspawn = _start(lab, node, boot_id)
    leader = _leader(listener, nspawn)
    server = syscalls.pidfd_open(leader)
    os.write(to_board, f"{boot_id} {leader}\n".encode())
    os.close(to_board)
    return _wait(nspawn, server, keys, listener, Path(f"/proc/self/fd/{cgroup}"))


def _mount(lab: plan.Plan, node: plan.Node) -> None:
    """Mount the server's disk and nspawn's directories in a private mount namespace."""
    kernel.mount("none", "/", flags=kernel.MS_REC | kernel.MS_PRIVATE)
    own = lab.node_directory(node.name) / "disk"
    flags = kernel.MS_NOSUID | kernel.MS_NODEV
    kernel.mount("lab", "/run", "tmpfs", flags, "mode=755")
    ROOT.mkdir()
    _mount_copy(lab.image or "/", ROOT, own / "root")
    if not lab.image:
        for folder in filter(os.path.ismount, SEPARATE):
            _mount_copy(folder, ROOT / folder[1:], own / folder[1:].replace("/", "-"))
    # nspawn looks for cgroups here, wherever this machine has them. If they are here already,
    # the kernel refuses a second mount directly on top.
    kernel.mount("lab", "/sys/fs/cgroup", "tmpfs", flags)
    kernel.mount("cgroup", "/sys/fs/cgroup", "cgroup2", flags)


def _mount_copy(files: str, target: Path, changes: Path) -> None:
    """Mount a writable copy of `files`, whose changes are kept in the folder `changes`."""
    work = changes.with_suffix(".work")
    for folder in (changes, work):
        folder.mkdir(parents=True, exist_ok=True)
    layers = f"lowerdir={files},upperdir={changes},workdir={work}"
    kernel.mount("lab", str(target), "overlay", 0, layers)


def _start(lab: plan.Plan, node: plan.Node, boot_id: str) -> int:
    """Start nspawn and return its pid."""
    if lab.image:
        # installing packages waits for the disk most of the time
        argv = container(ROOT, node.name, "--boot", "--suppress-sync=yes")
    else:
        argv = container(ROOT, node.name, *_shared(lab, node))
        argv += [lab.python, "-S", "-m", "clusterctl.lab.firmware", boot_id, node.bmc_guid]
    return os.posix_spawnp(argv[0], argv, {"PATH": init.PATH, "NOTIFY_SOCKET": NOTIFY})


def _shared(lab: plan.Plan, node: plan.Node) -> list[str]:
    """Return the nspawn options that bind-mount lab and host paths into the server."""
    own = lab.node_directory(node.name)
    binds = {lab.directory / "shared": "/srv", own / "watchdog": init.WATCHDOG}
    for target, name in init.ROOMS.items():
        (own / name).mkdir(exist_ok=True, mode=0o700)
        binds[own / name] = target
    devices = [Path("/dev") / name for name in DEVICES]
    binds |= {device: str(device) for device in devices if device.exists()}
    line = lab.directory / "shared" / plan.serial_name(node.name)
    if line.is_symlink():
        end = line.readlink()
        binds[Path("/dev/pts") / end.name] = str(end)
    options = [f"--bind={_escaped(source)}:{target}" for source, target in binds.items()]
    # what lies below /usr is on the server's disk already, and stays writable there
    code = [path for path in lab.visible if not Path(path).is_relative_to("/usr")]
    options += [f"--bind-ro={_escaped(path)}" for path in code]
    return [*options, f"--bind={firmware.KEYS}", f"--setenv=PYTHONPATH={lab.source}"]


def _escaped(path: Path | str) -> str:
    return str(path).replace("\\", "\\\\").replace(":", "\\:")


def _leader(listener: socket.socket, nspawn: int) -> int:
    """Return the pid of the server's process 1 as soon as nspawn reports it."""
    ended = syscalls.pidfd_open(nspawn)
    try:
        while listener.fileno() in select.select([listener.fileno(), ended], [], [])[0]:
            for line in listener.recv(4096).splitlines():
                if line.startswith(LEADER):
                    return int(line.removeprefix(LEADER))
    finally:
        os.close(ended)
    raise OSError("systemd-nspawn exited before the server had booted")


def _wait(nspawn: int, server: int, keys: int, listener: socket.socket, cgroup: Path) -> Ending:
    """Wait until the server stops. Stop it if that is requested through its SysRq trigger."""
    ended, asked = syscalls.pidfd_open(nspawn), None
    while asked is None:
        ready, _, _ = select.select([ended, keys, listener.fileno()], [], [], LOOK_S)
        if not ready:
            _continue_nsenter(cgroup)
        if ended in ready:
            break
        if keys in ready:
            asked = firmware.ending(os.read(keys, 64))
        if listener.fileno() in ready:
            # nspawn repeats each status of the server's systemd, and both stop when it is not read
            listener.recv(4096)
    if asked is not None:
        syscalls.pidfd_send_signal(server, signal.SIGKILL)
    _, status = os.waitpid(nspawn, 0)
    if asked is not None:
        return asked
    return ENDINGS.get(os.waitstatus_to_exitcode(status), Ending.CRASHED)


def _continue_nsenter(cgroup: Path) -> None:
    """Resume `nsenter` processes, so that they reap `lab exec` commands killed by a shutdown.

    systemd suspends all processes before it kills them, and `nsenter` suspends itself when its
    child is suspended. The killed child then remains a zombie, which prevents the server from
    shutting down.
    """
    with contextlib.suppress(OSError):  # nobody has entered the server, or has just left it
        pids = (cgroup / "payload/exec/cgroup.procs").read_text().split()
        if all(Path(f"/proc/{pid}/comm").read_text() == "nsenter\n" for pid in pids):
            for pid in pids:
                os.kill(int(pid), signal.SIGCONT)
