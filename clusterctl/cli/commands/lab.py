"""`clusterctl lab …`: a cluster of simulated servers on this machine, for learning and testing.

Each server runs in its own Linux namespaces, with its own etcd, agent, addresses, files and BMC.
"""

import json
import os
import signal
import sys
from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import SERVER
from clusterctl.cli.store_ports import store_ports_option
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure

if TYPE_CHECKING:
    from clusterctl.lab.plan import Plan

P = ParamSpec("P")
R = TypeVar("R")

DEFAULT_DIRECTORY = Path.home() / ".clusterctl-lab"


@click.group()
def command() -> None:
    """Run a cluster of simulated servers on this machine, and inject faults into it."""


def _explained(function: Callable[P, R]) -> Callable[P, R]:
    """Refuse to run without root, and turn a `LabError` into a `Failure`."""

    @wraps(function)
    def wrapper(*args: P.args, **kwargs: P.kwargs) -> R:
        from clusterctl.lab.plan import LabError

        if os.geteuid() != 0:
            raise Failure(
                "a lab needs root, because it creates network and process namespaces",
                ExitCode.NOT_PERMITTED,
                f"sudo {' '.join(sys.argv)}",
            )
        try:
            return function(*args, **kwargs)
        except LabError as error:
            raise Failure(str(error), ExitCode.FAILED) from error

    return wrapper


def _directory_option(function: Callable[P, R]) -> Callable[P, R]:
    return click.option(
        "--dir",
        "directory",
        type=click.Path(path_type=Path),
        envvar="CLUSTERCTL_LAB",
        default=None,
        help="Directory of the lab (CLUSTERCTL_LAB; default: the only lab of this checkout).",
    )(function)


def _lab(directory: Path | None) -> "Plan":
    from clusterctl.lab import plan, up

    if directory is not None:
        return plan.load(directory.resolve())
    running = up.running_labs()
    # A lab of another checkout is somebody else's: only --dir may touch it.
    running = [each for each in running if plan.load(each).source == up.SOURCE]
    if len(running) == 1:
        return plan.load(running[0])
    if not running:
        text = "no lab is running for this source checkout"
        raise Failure(text, ExitCode.FAILED, "clusterctl lab up --detach, or --dir DIRECTORY")
    found = ", ".join(str(each) for each in running)
    raise Failure(f"several labs are up: {found}", ExitCode.USAGE, "choose a lab with --dir")


def _report(output: str, data: dict[str, Any], text: str) -> None:
    click.echo(json.dumps(data, indent=2) if output == "json" else text)


@command.command("up", cls=ClusterCommand)
@click.option("--servers", type=click.IntRange(1, 32), default=3, show_default=True)
@click.option("--name", default="demo", show_default=True, help="Name of the cluster.")
@click.option(
    "--detach",
    is_flag=True,
    help="Return once the lab is up, instead of staying in the foreground.",
)
@click.option("--bare", is_flag=True, help="Create only the servers, without installing a cluster.")
@click.option("--systemd", is_flag=True, help="Boot a separate systemd on each server.")
@click.option(
    "--profile",
    type=click.Choice(["default", "fast-lan", "no-realtime", "virtual", "wan"]),
    default="default",
    show_default=True,
    help="Timing profile.",
)
@store_ports_option
@click.option(
    "--stall-tolerance",
    type=click.FloatRange(0, 120),
    metavar="SECONDS",
    help="Longest freeze of a server that causes no failover (default: from the profile).",
)
@click.option(
    "--state-size",
    "state_mib",
    type=click.IntRange(256),
    metavar="MIB",
    default=None,
    help="Keep the state directories in memory, with this size, so that tests can fill them.",
)
@_directory_option
@output_option("text", "json")
@_explained
def lab_up(
    servers: int,
    name: str,
    detach: bool,
    bare: bool,
    systemd: bool,
    profile: str,
    store_ports: tuple[int, int],
    stall_tolerance: float | None,
    state_mib: int | None,
    directory: Path | None,
    output: str,
) -> None:
    """Build a lab, power on its servers and install a cluster on them."""
    from clusterctl.lab import down, handover, status, up

    chosen = (directory or DEFAULT_DIRECTORY).resolve()
    say = _silent if output == "json" else _progress
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, _end)
    lab = up.make_plan(chosen, name, servers, state_mib or 0, profile, systemd=systemd)
    lab = replace(lab, store_ports=store_ports, stall_tolerance=stall_tolerance)
    built = False
    try:
        up.bring_up(lab, say)
        if not bare:
            up.install(lab, say)
            handover.hand_over(lab, say)
        built = True
        _report(output, status.lab_status(lab), handover.farewell(lab, detached=detach, bare=bare))
        if detach:
            return
        signal.pause()
    except BaseException:  # Ctrl-C as well, which is how it usually ends
        for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
            signal.signal(number, signal.SIG_IGN)  # a second one must not leave half of it
        # A half-built lab is useless; keep only its logs, which show the cause.
        down.take_down(lab, up.INDEX_DIRECTORY, keep_files=not built)
        raise


def _end(number: int, frame: object) -> None:  # noqa: ARG001
    """Raise `KeyboardInterrupt` on a signal, so that the lab is cleaned up as after Ctrl-C."""
    raise KeyboardInterrupt


def _progress(text: str) -> None:
    click.echo(text, err=True)


def _silent(text: str) -> None:
    """Print no progress, because with -o json only the result is printed."""


@command.command("down", cls=ClusterCommand)
@click.option("--keep-files", is_flag=True, help="Keep the servers' logs and disks.")
@_directory_option
@output_option("text", "json")
@_explained
def lab_down(keep_files: bool, directory: Path | None, output: str) -> None:
    """Stop a lab and remove it completely, even if `lab up` was killed."""
    from clusterctl.lab import down, up

    lab = _lab(directory)
    down.take_down(lab, up.INDEX_DIRECTORY, keep_files=keep_files)
    _report(output, {"directory": str(lab.directory), "down": True}, f"lab {lab.name} was removed")


@command.command("status", cls=ClusterCommand)
@_directory_option
@output_option("text", "json")
@_explained
def lab_status(directory: Path | None, output: str) -> None:
    """Show the servers' power state, processes and BMCs, and which networks are cut."""
    from clusterctl.lab import status

    data = status.lab_status(_lab(directory))
    lines = [f"lab {data['name']} in {data['directory']} (daemon {data['daemon']})"]
    for server in data["servers"]:
        programs = " ".join(name for name, pids in server["processes"].items() if pids)
        lines.append(
            f"{server['name']:4} {server['state']:8} power {server['power']:3} "
            f"bmc {server['bmc']['mode'] or '?':14} {server['addresses']['private']:13} {programs}"
        )
    lines += [
        f"cut: {cut['server']} {cut['network']}" + (f" from {cut['from']}" if cut["from"] else "")
        for cut in data["cuts"]
    ]
    _report(output, data, "\n".join(lines))


@command.command("crash", cls=ClusterCommand)
@click.argument("server", type=SERVER)
@_directory_option
@output_option("text", "json")
@_explained
def lab_crash(server: str, directory: Path | None, output: str) -> None:
    """Crash a server as in a kernel panic; its BMC still reports that it is on."""
    from clusterctl.lab import faults, inside

    lab = _lab(directory)
    node = lab.server(server)
    faults.require_running(lab, node)
    inside.press(lab, [node], "crash")
    _report(output, {"server": server, "state": "crashed"}, f"{server} has crashed")


@command.command("power", cls=ClusterCommand)
@click.argument("server", type=SERVER)
@click.argument("action", type=click.Choice(["on", "off", "reset", "status"]))
@_directory_option
@output_option("text", "json")
@_explained
def lab_power(server: str, action: str, directory: Path | None, output: str) -> None:
    """Power a server on or off, or show its power state.

    `on` also reboots a crashed server.
    """
    from clusterctl.lab import inside, power

    lab = _lab(directory)
    node = lab.server(server)
    if action == "on":
        inside.power_on(lab, node)
    elif action != "status":
        inside.press(lab, [node], action)
    state = power.read(lab.node_directory(server))
    word = "on" if state.on else "off"
    data = {"server": server, "power": word, "running": state.running}
    crashed = ", but it has crashed" if state.on and not state.running else ""
    _report(output, data, f"{server} is {word}{crashed}")


def _signal_command(name: str, text: str) -> None:
    @command.command(name, cls=ClusterCommand, help=text)
    @click.argument("target", metavar="SERVER[/PROGRAM]")
    @_directory_option
    @output_option("text", "json")
    @_explained
    def run(target: str, directory: Path | None, output: str) -> None:
        from clusterctl.lab import faults, inside

        lab = _lab(directory)
        server, _, program = target.partition("/")
        node = lab.server(server)
        faults.require_running(lab, node)
        if program:
            numbers = {
                "kill": signal.SIGKILL,
                "pause": signal.SIGSTOP,
                "resume": signal.SIGCONT,
            }
            count = faults.signal_program(lab, node, program, numbers[name])
        else:
            count = 1
            if name == "kill":
                inside.press(lab, [node], "crash")
            else:
                {"pause": faults.pause, "resume": faults.resume}[name](lab, node)
        done = {"kill": "killed", "pause": "paused", "resume": "resumed"}[name]
        _report(output, {"target": target, "done": done, "processes": count}, f"{target} {done}")


_signal_command(
    "kill",
    """Kill a server (as `crash`) or one of its programs with SIGKILL.

    Programs: agent, pulse (the heartbeat daemon), etcd, enrolment, runner, probe, spare.
    """,
)
_signal_command("pause", "Freeze a server or one of its programs.")
_signal_command("resume", "Unfreeze a server or one of its programs.")


@command.command("cut", cls=ClusterCommand)
@click.argument("server", type=SERVER)
@click.option(
    "--network",
    required=True,
    type=click.Choice(["private", "public", "management", "all"]),
    help="Network to disconnect; `all` means both private and public.",
)
@click.option(
    "--from",
    "other",
    type=SERVER,
    default=None,
    help="Cut only the link to this server (default: all peers).",
)
@click.option(
    "--only",
    "traffic",
    type=click.Choice(["all", "heartbeat", "store"]),
    default="all",
    show_default=True,
    help="Type of traffic to drop.",
)
@click.option(
    "--direction",
    type=click.Choice(["both", "in", "out"]),
    default="both",
    show_default=True,
    help="Direction to block: the server's incoming (in) or outgoing (out) packets.",
)
@click.option(
    "--loss",
    type=click.IntRange(1, 100),
    default=100,
    show_default=True,
    help="Percentage of packets to drop.",
)
@_directory_option
@output_option("text", "json")
@_explained
def lab_cut(
    server: str,
    network: str,
    other: str | None,
    traffic: str,
    direction: str,
    loss: int,
    directory: Path | None,
    output: str,
) -> None:
    """Disconnect a server from a network, completely or partially."""
    from clusterctl.lab import faults

    lab = _lab(directory)
    lab.server(server)
    if other is not None:
        lab.server(other)
        if other == server:
            raise Failure("a server cannot be disconnected from itself", ExitCode.USAGE)
    networks = ("private", "public") if network == "all" else (network,)
    cuts = [faults.Cut(server, each, other, traffic, direction, loss) for each in networks]
    faults.cut(lab, cuts)
    data = {"server": server, "networks": list(networks), "from": other}
    _report(
        output, data, f"{server} is cut from {', '.join(networks)}; to undo: clusterctl lab heal"
    )


@command.command("heal", cls=ClusterCommand)
@_directory_option
@output_option("text", "json")
@_explained
def lab_heal(directory: Path | None, output: str) -> None:
    """Reconnect all networks."""
    from clusterctl.lab import faults

    lab = _lab(directory)
    healed = faults.current_cuts(lab)
    faults.heal(lab)
    _report(output, {"healed": len(healed)}, f"{len(healed)} cuts healed")


@command.command("bmc", cls=ClusterCommand)
@click.argument("server", type=SERVER)
@click.argument(
    "mode",
    type=click.Choice(["ok", "dead", "slow", "slow-off", "says-off", "says-on", "wrong-password"]),
)
@_directory_option
@output_option("text", "json")
@_explained
def lab_bmc(server: str, mode: str, directory: Path | None, output: str) -> None:
    """Make a server's BMC fail or report a false state."""
    from clusterctl.lab import inside

    lab = _lab(directory)
    lab.server(server)
    inside.ask_daemon(lab, {"do": "bmc", "server": server, "mode": mode})
    _report(output, {"server": server, "mode": mode}, f"the BMC of {server}: {mode}")


@command.command("exec", cls=ClusterCommand, context_settings={"ignore_unknown_options": True})
@click.argument("node", type=SERVER)
@click.argument("words", nargs=-1, required=True, type=click.UNPROCESSED)
@_directory_option
@output_option("text", "json")
@_explained
def lab_exec(node: str, words: tuple[str, ...], directory: Path | None, output: str) -> None:
    """Run a program on a server or on the client.

    Example: `lab exec n1 -- ip address`
    """
    from clusterctl.lab import inside

    lab = _lab(directory)
    target = lab.node(node)
    if output == "json":
        text = "" if sys.stdin.isatty() else sys.stdin.read()
        done = inside.run_on(lab, target, words, stdin=text, timeout_s=24 * 3600)
        click.echo(
            json.dumps(
                {"returncode": done.returncode, "stdout": done.stdout, "stderr": done.stderr}
            )
        )
        raise SystemExit(done.returncode if done.returncode >= 0 else 128 - done.returncode)
    processes_of = inside.pid_namespace(lab, target)
    os.set_inheritable(processes_of, True)
    argv = inside.argv_confined(lab, target, inside.argv_on(lab, target, words, processes_of))
    environment = inside.node_environment(lab)
    sys.stdout.flush()
    os.execvpe(argv[0], argv, environment)  # noqa: S606
