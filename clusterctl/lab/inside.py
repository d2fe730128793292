"""Runs programs inside a lab or on a lab server, and sends requests to the lab's daemon.

Each program joins the lab's cgroup first, so that no process outlives the lab.
"""

import json
import os
import socket
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from clusterctl.lab import kernel, plan, power
from clusterctl.lab.init import PATH as SERVER_PATH
from clusterctl.lab.init import environment
from reconciler import json_lines

CALL_TIMEOUT_S = 60.0
BOOT_TIMEOUT_S = 60.0
CONTROL_TIMEOUT_S = 15.0
ANSWER_LIMIT = 1 << 20
MODULES = {
    "reconciler.agent": "agent",
    "reconciler.pulse": "pulse",
    "clusterctl.bootstrap.enrolment": "enrolment",
    "reconciler.runner": "runner",
    "reconciler.probe": "probe",
    "reconciler.spare": "spare",
}
SPARE_CONFIG = "/var/lib/clusterctl/spare/etcd.yaml"
_JOIN = 'echo 0 >"$1" && shift && unset PWD && exec "$@"'


def root_pid(lab: plan.Plan) -> int:
    """Return the pid of the lab's outermost process. Raise `LabError` if it is gone."""
    try:
        state = json.loads((lab.directory / "root.json").read_text())
    except (OSError, ValueError) as error:
        raise plan.LabError(f"the lab in {lab.directory} is not up") from error
    if kernel.process_start(state["pid"]) != state["start"]:
        raise plan.LabError(
            f"the lab in {lab.directory} was killed; clean up with: clusterctl lab down"
        )
    return int(state["pid"])


def argv_in_lab(lab: plan.Plan, argv: Sequence[str]) -> list[str]:
    """Return the command that runs `argv` in the lab's own network and mount namespace."""
    return ["nsenter", "--target", str(root_pid(lab)), "--net", "--mount", "--", *argv]


def argv_on(
    lab: plan.Plan, node: plan.Node, argv: Sequence[str], processes_of: int | None = None
) -> list[str]:
    """Return the command that runs `argv` in all namespaces of a running server or the client.

    `processes_of` is a file descriptor from `pid_namespace`, which the command inherits.
    """
    state = _running(lab, node)
    spaces = ("--mount", "--uts", "--ipc", "--net", "--cgroup")
    pid = "--pid" if processes_of is None else f"--pid=/proc/self/fd/{processes_of}"
    return ["nsenter", "--target", str(state.init), *spaces, pid, "--", *argv]


def pid_namespace(lab: plan.Plan, node: plan.Node) -> int:
    """Open the PID namespace of a running server or the client.

    A server may stop at any moment, and a host process may then reuse its pid. Using this
    descriptor instead of the pid ensures that a command for the server, such as `reboot`, never
    runs on the host.
    """
    state = _running(lab, node)
    descriptor = os.open(f"/proc/{state.init}/ns/pid", os.O_RDONLY | os.O_CLOEXEC)
    if not state.running:  # so it may be the namespace of another process
        os.close(descriptor)
        raise plan.LabError(f"{node.name} has just ended")
    return descriptor


def _running(lab: plan.Plan, node: plan.Node) -> power.Power:
    state = power.read(lab.node_directory(node.name))
    if not state.running:
        how = "has crashed" if state.on else "is off"
        raise plan.LabError(f"{node.name} {how}: clusterctl lab power {node.name} on")
    return state


def node_environment(lab: plan.Plan) -> dict[str, str]:
    """Return the environment for programs on a lab server, including the terminal settings."""
    kept = {key: os.environ[key] for key in ("TERM", "NO_COLOR", "COLUMNS") if key in os.environ}
    if lab.image:  # what is installed there must not find the code of this lab
        return {"PATH": SERVER_PATH, "HOME": "/root", "LANG": "C.UTF-8", **kept}
    return {**environment(lab), **kept}


def argv_in_cgroup(cgroup: Path, argv: Sequence[str]) -> list[str]:
    """Return the command that moves itself into `cgroup`, and then becomes `argv`.

    Popen's `preexec_fn` cannot do this. It needs fork(2), which can wait forever in gRPC's fork
    handler if this process has just closed a connection to the store.
    """
    return ["sh", "-c", _JOIN, "sh", str(cgroup / "cgroup.procs"), *argv]


def argv_confined(lab: plan.Plan, node: plan.Node, argv: Sequence[str]) -> list[str]:
    """Return the command that runs `argv` in the cgroup and limits of a server or the client."""
    cgroup = lab.cgroup / node.name
    if lab.boots_systemd(node):
        # below the cgroup that the server's systemd has for its own root
        cgroup = cgroup / "payload" / "exec"
        try:
            cgroup.mkdir(exist_ok=True)
        except FileNotFoundError:
            raise plan.LabError(f"{node.name} has just ended") from None
    # the clock is this machine's
    return ["setpriv", "--bounding-set=-sys_time", "--", *argv_in_cgroup(cgroup, argv)]


def start_on(lab: plan.Plan, node: plan.Node, argv: Sequence[str]) -> subprocess.Popen[str]:
    """Start a program on a server, with pipes for its three streams."""
    processes_of = pid_namespace(lab, node)
    try:
        return subprocess.Popen(
            argv_confined(lab, node, argv_on(lab, node, argv, processes_of)),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            errors="replace",
            env=node_environment(lab),
            pass_fds=(processes_of,),
        )
    finally:
        os.close(processes_of)


def run_on(
    lab: plan.Plan,
    node: plan.Node,
    argv: Sequence[str],
    *,
    stdin: str = "",
    timeout_s: float = CALL_TIMEOUT_S,
) -> subprocess.CompletedProcess[str]:
    """Run a program on a server, and wait until it exits.

    A non-zero exit status raises no error.
    """
    with start_on(lab, node, argv) as process:
        try:
            output, errors = process.communicate(stdin, timeout_s)
        except subprocess.TimeoutExpired:
            process.kill()
            raise
    return subprocess.CompletedProcess(list(argv), process.returncode, output, errors)


def run_in_lab(
    lab: plan.Plan, argv: Sequence[str], stdin: str = "", timeout_s: float = CALL_TIMEOUT_S
) -> str:
    """Run a program in the lab's own namespaces and return its output.

    Raise `LabError` with the program's error text if it fails.
    """
    done = subprocess.run(
        argv_in_lab(lab, argv),
        input=stdin,
        text=True,
        capture_output=True,
        timeout=timeout_s,
        check=False,
        env={**os.environ, **environment(lab)},
    )
    if done.returncode:
        raise plan.LabError(f"{argv[0]} in the lab: {done.stderr.strip() or done.returncode}")
    return done.stdout


def press(lab: plan.Plan, nodes: Sequence[plan.Node], action: str) -> None:
    """Apply a power action (`on`, `off`, `crash` or `reset`) to several servers at the same time.

    Unlike a BMC, this function waits until the servers have booted.
    """
    _switch(lab, nodes, action)
    if action in ("on", "reset"):
        _wait_for_systemd(lab, [node for node in nodes if lab.boots_systemd(node)])


def power_on(lab: plan.Plan, node: plan.Node) -> None:
    """Boot a server that is off or has crashed."""
    state = power.read(lab.node_directory(node.name))
    if state.on and not state.running:
        _switch(lab, [node], "reset")
    # A server that has just powered itself off briefly looks crashed, and a reset leaves it off.
    press(lab, [node], "on")


def _switch(lab: plan.Plan, nodes: Sequence[plan.Node], action: str) -> None:
    # A lab runs the code that created it. Up to 0.2.0, the program was in `power`.
    module = "switch" if Path(lab.source, "clusterctl/lab/switch.py").exists() else "power"
    program = [lab.python, "-S", "-m", f"clusterctl.lab.{module}", str(lab.directory)]
    started = [
        subprocess.Popen(
            argv_in_lab(lab, [*program, node.name, action]),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
            env={**os.environ, **environment(lab)},
        )
        for node in nodes
    ]
    failures = []
    for process in started:
        _, errors = process.communicate(timeout=CALL_TIMEOUT_S)
        if process.returncode:
            failures.append(errors.strip())
    if failures:
        raise plan.LabError("; ".join(failures))


def _wait_for_systemd(lab: plan.Plan, nodes: Sequence[plan.Node]) -> None:
    """Wait until systemd has finished starting up on each server."""
    deadline = time.monotonic() + BOOT_TIMEOUT_S
    for node in nodes:
        # it does not answer before its D-Bus socket is there
        while True:
            asked = run_on(lab, node, ["systemctl", "is-system-running"])
            if asked.stdout.strip() in ("running", "degraded") or _awaits_only_quorum(lab, node):
                break
            if time.monotonic() > deadline:
                state = asked.stdout.strip() or asked.stderr.strip()
                raise plan.LabError(f"{node.name} does not boot: {state}")
            time.sleep(0.2)


def _awaits_only_quorum(lab: plan.Plan, node: plan.Node) -> bool:
    """Return whether only the store member is still starting. It needs other servers to finish."""
    listed = run_on(lab, node, ["systemctl", "list-jobs", "--no-legend", "--plain"]).stdout
    jobs = [line.split() for line in listed.splitlines()]
    return [job[1] for job in jobs if job[-1:] == ["running"]] == ["clusterctl-etcd.service"]


def ask_daemon(lab: plan.Plan, question: Mapping[str, Any]) -> dict[str, Any]:
    """Send a request to the lab's daemon, and return the response.

    Raise `LabError` if none comes.
    """
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
            connection.settimeout(CONTROL_TIMEOUT_S)
            with json_lines.short_path(lab.directory / "control.sock") as path:
                connection.connect(path)
            connection.sendall(json_lines.encode(question))
            with connection.makefile("rb") as lines:
                answer = json_lines.decode(lines.readline(ANSWER_LIMIT))
    except (OSError, ValueError) as error:
        raise plan.LabError(f"the lab's daemon does not answer ({error})") from error
    if "error" in answer:
        raise plan.LabError(str(answer["error"]))
    return answer


def processes(node_power: power.Power) -> dict[str, list[int]]:
    """Return the host's pids of the cluster's programs on one server, by program."""
    found: dict[str, list[int]] = {name: [] for name in ("etcd", *MODULES.values())}
    if not node_power.running:
        return found
    space = Path(f"/proc/{node_power.init}/ns/pid").stat().st_ino
    for entry in Path("/proc").iterdir():
        if not entry.name.isdigit():
            continue
        try:
            if (entry / "ns/pid").stat().st_ino != space or int(entry.name) == node_power.init:
                continue
            command = (entry / "cmdline").read_bytes().split(b"\0")
        except OSError:
            continue  # it ended between two looks
        kind = _kind(command)
        if kind:
            found[kind].append(int(entry.name))
    return found


def _kind(command: Sequence[bytes]) -> str | None:
    words = [word.decode(errors="replace") for word in command]
    if words[0].rpartition("/")[2] == "etcd":
        return "spare" if SPARE_CONFIG in words else "etcd"
    return next((MODULES[word] for word in words[1:] if word in MODULES), None)
