"""Finds the units, containers and virtual machines that a resource's spec starts.

These run outside the resource's supervisor process (its runner), so they must be tracked
separately. The module also warns of workloads that cannot be tracked.
"""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from string import Template

from reconciler.decide.records.readiness import ReadinessWarning
from reconciler.ports.processes import ENGINES, Footprint
from reconciler.resources._shell_calls import Call

_NAME = re.compile(r"\w[\w.@:-]*")
_ASSIGNMENT = re.compile(r"""^\s*(?:export |local )?(\w+)=["']?([^\s"';]+)["']?\s*$""", re.M)
_CALL = re.compile(r"(?<![\w.-])(systemctl|service|docker|podman|virsh) +([^;&|)}\n]*)")
_NOT_HERE = ("--user", "-H", "--host", "-M", "--machine", "--context", "--remote")
_HARMLESS = re.compile(r"container|-D|--debug|--(log-level|cgroup-manager)(=.*)?|debug|info|error")
_SWITCH = re.compile(
    r"-[adfitPq]+|--(rm|init|detach|attach|interactive|tty|privileged|read-only|replace|force"
    r"|ignore|publish-all|no-healthcheck|no-hosts|oom-kill-disable|quiet|rootfs|rmi|volumes)"
)
_MAX_LINE = 1000
"""Limit on the length of a searched line, because the search time can be quadratic in it."""
_UNIT_KINDS = (".service", ".socket", ".timer", ".path", ".target", ".scope")
_AFTERWARDS = ("echo", "logger", "exit", "return", "wait", "true", ":")
_STARTS = ("start", "restart", "run")
_STOPS = ("stop", "rm", "shutdown", "destroy")

_KERNEL = (
    "the kernel serves its clients, which a freeze or the dead-man timer cannot stop; serve "
    "them only through a floating-ip of the group, and keep fencing on"
)
_SYSTEMD = (
    "the resource starts work through systemd, where the dead-man timer can stop only units that "
    "are named explicitly; use type: service, which covers the whole unit"
)
_CONTAINER = (
    "it starts a container, which a freeze or the dead-man timer can stop only if it has a fixed "
    "name; use agent heartbeat:docker or heartbeat:podman without a restart policy"
)
_MACHINE = (
    "it starts a virtual machine, which a freeze or the dead-man timer may fail to stop; use type: "
    "virtual-machine with domain"
)
_ADDRESS = (
    "a freeze or the dead-man timer does not remove this resource's IP address; "
    "use type: floating-ip"
)
_BY_TEXT = {
    r"\bsystemctl\b.*\b(re)?start\b|\bsystemd-run\b|\b(service |init\.d/)\S+ start": _SYSTEMD,
    r"\b(docker|podman|lxc|incus|machinectl)\b.*\b(run|start|up)\b": _CONTAINER,
    r"\b(virsh|xl|qm)\b.*\b(start|create)\b": _MACHINE,
    r"\b(exportfs|rpc\.nfsd|nfsdctl|targetcli|targetctl|nvmetcli|ksmbd\.mountd)\b": _KERNEL,
    r"\bip +(-\S+ +)*a\w* +add\b": _ADDRESS,
}
_BY_AGENT = {
    **dict.fromkeys(("nfsserver", "exportfs", "iSCSITarget", "iSCSILogicalUnit"), _KERNEL),
    **dict.fromkeys(("nvmet-subsystem", "nvmet-namespace", "nvmet-port"), _KERNEL),
    **dict.fromkeys(("docker-compose", "lxc", "rkt", "ManageVE"), _CONTAINER),
    **dict.fromkeys(("VirtualDomain", "Xen", "vmware"), _MACHINE),
    **dict.fromkeys(("IPaddr", "IPaddr2", "IPv6addr"), _ADDRESS),
    **dict.fromkeys(("SAPInstance", "Xinetd", "corosync-qnetd"), _SYSTEMD),
}


def of_scripts(start: str, stop: str | None, variables: Mapping[str, str]) -> Footprint:
    """Return the units, containers and domains that `start` starts and `stop` stops by name.

    Anything that is started but never stopped, such as a container engine, is left out because
    other workloads may share it. If `stop` is None, the command is the workload itself, and only a
    container that it runs counts.
    """
    started = set(_targets(start, variables, _STARTS if stop is not None else ("run",)))
    if stop is not None:
        started &= set(_targets(_unconditional(stop), variables, _STOPS))
        if stop != start:  # an OCF agent has both in one text
            started -= set(_targets(stop, variables, _STARTS))
    return _footprint(started)


def of_calls(start: Sequence[Call], stop: Sequence[Call], *, is_resident: bool = True) -> Footprint:
    """Return the units, containers and domains that belong to a workload, given its commands.

    An object belongs to the workload if the `start` commands start it and the `stop` commands
    always stop it. The container that `start` runs last, in the foreground, belongs to it too.

    A container that is only started in the background is left out, because it may be a shared
    dependency. So is a container that exits before the start ends, because its name may be reused
    afterwards.
    """

    def named(calls: Iterable[Call], verbs: tuple[str, ...]) -> set[tuple[str, str]]:
        return {target for call in calls for target in _named(call.words, verbs)}

    stopped = named((call for call in stop if call.sure), _STOPS) - named(stop, _STARTS)
    last = [call for call in start if is_resident and call.words[0] not in _AFTERWARDS][-1:]
    awaited = {target for call in last if call.sure for target in _in_foreground(call.words)}
    return _footprint(named(start, _STARTS) & stopped | awaited)


def _footprint(targets: set[tuple[str, str]]) -> Footprint:
    found = sorted(targets)
    return Footprint(
        units=tuple(name for program, name in found if program == "systemctl"),
        containers=tuple(each for each in found if each[0] in ("docker", "podman")),
        domains=tuple(name for program, name in found if program == "virsh"),
    )


def _unconditional(text: str) -> str:
    """Return the script without its conditional commands, such as "stop the daemon if unused"."""
    kept, depth = [], 0
    for part in re.split(r"((?<![\w./-])(?:then|fi)(?![\w./-]))", _code(text)):
        if part in ("then", "fi"):
            depth = max(0, depth + (1 if part == "then" else -1))
        elif not depth:
            kept.append(part)
        elif re.search(r"\belif\b", part):
            depth -= 1  # its `then` opens no new block
    return re.sub(r"(&&|\|\|)[^;\n]*", "", "\n".join(kept))


def _targets(
    text: str, variables: Mapping[str, str], verbs: tuple[str, ...]
) -> Iterator[tuple[str, str]]:
    known, text = dict(variables), _code(text)
    for name, value in _ASSIGNMENT.findall(text):
        known.setdefault(name, Template(value).safe_substitute(known))
    for called, rest in _CALL.findall(Template(text).safe_substitute(known)):
        try:
            words = shlex.split(re.split(r"\s\d?[<>]", rest)[0].replace("--name=", "--name "))
        except ValueError:
            continue  # a part of a quoted message
        yield from _named([called, *words], verbs)


def _named(command: Sequence[str], verbs: tuple[str, ...]) -> Iterator[tuple[str, str]]:
    """Yield (program, name) for each unit, container or domain that a command starts or stops."""
    called, words = command[0].rpartition("/")[2], list(command[1:])
    program = "systemctl" if called == "service" else called
    words = words[1::-1] if called == "service" else words
    verb = next((word for word in words if word in verbs), None)
    if verb is None or program not in ("systemctl", "virsh", *ENGINES):
        return
    before, names = words[: words.index(verb)], words[words.index(verb) + 1 :]
    if program in ENGINES:
        # Anything else before the verb is another engine, or another command such as `exec`.
        is_plain = all(_HARMLESS.fullmatch(word) for word in before)
        options, operands = _options(names, is_run=verb == "run")
        names = [options.get("--name", "")] if verb == "run" else operands
        names = names if is_plain else []
    elif any(word.startswith(_NOT_HERE) or "ssh://" in word for word in words):
        return
    for name in filter(_NAME.fullmatch, names):
        is_short = program == "systemctl" and not name.endswith(_UNIT_KINDS)
        yield program, f"{name}.service" if is_short else name


def _options(words: list[str], *, is_run: bool) -> tuple[dict[str, str], list[str]]:
    """Split a docker or podman command's arguments into its options and the remaining words.

    Option parsing stops at the image name.
    """
    options, operands, left = dict[str, str](), list[str](), list(words)
    while left and not (is_run and operands):
        word = left.pop(0)
        if word.startswith("-"):
            name, has_value, value = word.partition("=")
            takes_value = not (has_value or _SWITCH.fullmatch(name))
            is_next = takes_value and left and not left[0].startswith("-")
            # After an image in a variable, a second `--name` is the container's own argument.
            options.setdefault(name, left.pop(0) if is_next else value)
        elif not word.startswith("$"):  # an unknown variable may hold more options
            operands.append(word)
    return options, operands


def _in_foreground(command: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield the container that a command runs and waits for."""
    for verb, switch in (("run", r"-[itPq]*d.*|--detach"), ("start", r"-i?ai?|--attach")):
        if verb in command and command[0].rpartition("/")[2] in ENGINES:
            options, _ = _options(list(command[command.index(verb) + 1 :]), is_run=verb == "run")
            if any(re.fullmatch(switch, name) for name in options) == (verb == "start"):
                yield from _named(command, (verb,))


def _code(text: str) -> str:
    """Return the script without comments, printed messages and commands for other machines."""
    return re.sub(r"(?m)(^|\s)#.*|\b(ssh|echo|ocf_log) [^;&|\n]*", "", text.replace("\\\n", " "))


def of_agent(agent: str, parameters: Mapping[str, str], resource: str) -> Footprint:
    """Return the PID files and the container that an OCF agent's parameters name."""
    name = agent.removeprefix("heartbeat:")
    files = [
        value
        for key, value in sorted(parameters.items())
        if re.search(r"(^|_)pid$|pid_?file$", key) and value.startswith("/")
    ]
    if name in ("pgsql", "pgsqlms") and parameters.get("pgdata"):
        files.append(f"{parameters.get('datadir') or parameters['pgdata']}/postmaster.pid")
    if name == "redis":  # the agent overrides the path in the configuration file
        folder = parameters.get("rundir", "/var/run/redis")
        files.append(f"{folder}/{parameters.get('pidfile_name', 'redis-server.pid')}")
    if name == "galera" and not files:
        files.append("/var/run/mysqld/mysqld.pid")
    container = (name, parameters.get("name") or resource)
    return Footprint(
        pid_files=tuple(files), containers=(container,) if name in ("docker", "podman") else ()
    )


def gaps(text: str, agent: str = "") -> tuple[ReadinessWarning, ...]:
    """Return a warning for each kind of workload that the cluster cannot freeze or kill.

    Such workloads are recognised in the script `text`, or by the name of a known OCF `agent`.
    """
    code = "\n".join(line[:_MAX_LINE] for line in _code(text).splitlines())
    found = [advice for pattern, advice in _BY_TEXT.items() if re.search(pattern, code)]
    if known := _BY_AGENT.get(agent.removeprefix("heartbeat:")):
        found.append(known)
    return tuple(
        ReadinessWarning(code="not-covered", text=advice, needs_action=False) for advice in found
    )
