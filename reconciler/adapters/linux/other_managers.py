"""Finds Pacemaker, keepalived and ExpressCluster on this server, and reads what they manage.

Only their processes, query commands and configuration files are used. Nothing is changed.
"""

import asyncio
import glob
import os
import re
import stat
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from reconciler.adapters.linux import command
from reconciler.adapters.linux.bounded_reader import BoundedReader
from reconciler.decide.records.readiness import OtherManager
from reconciler.decide.servers.other_managers import (
    EXPRESSCLUSTER,
    KEEPALIVED,
    PACEMAKER,
    address_items,
    agent_items,
    path_item,
    script_item,
    unit_item,
)
from reconciler.ports.host import HostError
from reconciler.procfs import PROC
from specs.program import DEFAULT_PATH

if TYPE_CHECKING:
    from xml.etree.ElementTree import Element

QUERY_TIMEOUT_S = 5.0
READ_TIMEOUT_S = 20.0
MAX_BYTES = 16 * 2**20
MAX_FILES = 200
MAX_VALUES = 32
MAX_ITEMS = 10_000
"""More would not fit into a record of the store."""

SAVED_CIB = "/var/lib/pacemaker/cib/cib.xml"
CLP_CONF = "/opt/nec/clusterpro/etc/clp.conf"
KEEPALIVED_CONFS = ("/etc/keepalived/keepalived.conf", "/usr/local/etc/keepalived/keepalived.conf")

_PROGRAMS = {
    # Pacemaker's controller goes on if `pacemakerd` is killed.
    **dict.fromkeys(("pacemakerd", "pacemaker-controld", "crmd"), PACEMAKER),
    "keepalived": KEEPALIVED,
    **dict.fromkeys(("clppm", "clprc"), EXPRESSCLUSTER),
}
_READERS = {name: BoundedReader(READ_TIMEOUT_S) for name in (PACEMAKER, KEEPALIVED, EXPRESSCLUSTER)}
_SCAN = BoundedReader(READ_TIMEOUT_S)
# A package upgrade renames and deletes the file of a running program.
_PROGRAM = re.compile(r"([\w-]+)(\.dpkg-\w+|;\w+)?( \(deleted\))?")
_CONTROLLER = re.compile(r"/usr/lib[\w/-]*/(pacemaker-controld|crmd)[^/]*")
_ONLY_ASKS = {
    # OCF agents run `pacemakerd -$` under any manager.
    PACEMAKER: {"-$", "-F", "--features", "-S", "--shutdown", "--help-all", "metadata"},
    KEEPALIVED: {"-v", "-t", "--config-test", "-T", "--genhash", "--signum"},
}
_FILE_OPTION = re.compile(r"\0(?:-[PClDGXVIRndaxeB]*f\0?|--use-file[=\0])([^\0]+)")
_INCLUDE = re.compile(r'\s*(?:@\S+\s+)?include[rmwba]?\s+"?([^"]*[^"\s])"?\s*')
_DEFINITION = re.compile(r"\s*(?:@\S+\s+)?\$(\w+)=(.*)")
_INSTANCE = re.compile(r"\bvrrp_(?:instance|sync_group)\s+([^\s{]+)")
_VARIABLE = re.compile(r"\$\{(\w+)\}|\$(\w+)")


async def find_managers() -> tuple[OtherManager, ...]:
    """Return the managers that run on this server. What cannot be read becomes a `problem`.

    Raises `HostError` if the processes cannot be listed, or not in time.
    """
    try:
        running = await _SCAN.read(_processes)
    except OSError as error:  # such as a lack of file descriptors
        raise HostError(error.strerror or str(error)) from error
    found = []
    for name, pids in sorted(running.items()):
        try:
            problem = ""
            if name == PACEMAKER:
                items = await _pacemaker()
            elif name == KEEPALIVED:
                items, problem = await _READERS[name].read(partial(_keepalived, pids))
            else:
                items = await _READERS[name].read(lambda: expresscluster_items(_read(CLP_CONF)))
            if len(items) > MAX_ITEMS:
                raise HostError(f"it manages more than {MAX_ITEMS} items")
            found.append(OtherManager(name=name, items=items, problem=problem))
        except (HostError, OSError, ValueError) as error:
            found.append(OtherManager(name=name, problem=str(error)[:300]))
    return tuple(found)


def _processes() -> dict[str, list[str]]:
    """Return each manager's PIDs. One in another network namespace belongs to another server.

    The program's file decides: keepalived can rename its processes, and its init script has its
    name.
    """
    found: dict[str, list[str]] = {}
    for pid in filter(str.isdecimal, os.listdir("/proc")):  # noqa: PTH208 - it is faster
        try:
            path = os.readlink(f"/proc/{pid}/exe")  # noqa: PTH115
        except OSError:  # it has ended, or belongs to the kernel
            continue
        program = _PROGRAM.fullmatch(path.rpartition("/")[2])
        manager = _PROGRAMS.get(program[1]) if program else None
        # Any other error must not make a running manager look absent.
        with suppress(FileNotFoundError, ProcessLookupError, PermissionError):
            if manager and _is_local_daemon(manager, pid, path):
                found.setdefault(manager, []).append(pid)
    return found


def _is_local_daemon(manager: str, pid: str, program: str) -> bool:
    """Any user can give a program such a name, which must not keep a group from failing over."""
    for kind in ("net", "user"):
        if (PROC / pid / "ns" / kind).readlink() != (PROC / "self/ns" / kind).readlink():
            return False
    if not is_daemon_command(manager, _read(f"/proc/{pid}/cmdline").split("\0")):
        return False
    is_root = re.search(r"(?m)^Uid:\s+0\s", _read(f"/proc/{pid}/status"))
    return bool(is_root or _CONTROLLER.fullmatch(program))


def is_daemon_command(manager: str, words: list[str]) -> bool:
    """Return whether a command line is no mere query. It is empty as a process begins and ends."""
    name, *options = words
    asks = {"--version", "-h", "--help", *_ONLY_ASKS.get(manager, ())}
    is_query = name.endswith("genhash") or any(one.partition("=")[0] in asks for one in options)
    return bool(name) and not is_query


def _read(path: str) -> str:
    with os.fdopen(os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC), "rb") as file:
        found = os.fstat(file.fileno())
        if not stat.S_ISREG(found.st_mode) or found.st_size > MAX_BYTES:
            raise HostError(f"{path} is not a regular file of at most {MAX_BYTES >> 20} MiB")
        return file.read(MAX_BYTES).decode(errors="replace")


def _xml(text: str, tag: str) -> "Element":
    """Parse one element. What surrounds it is dropped: warnings, a declaration, any entities."""
    from xml.etree.ElementTree import ParseError, fromstring

    try:
        return fromstring(text[text.index(f"<{tag}") : text.rindex(f"</{tag}>") + len(tag) + 3])  # noqa: S314
    except (ValueError, ParseError):
        raise HostError(f"its configuration has no well-formed element <{tag}>") from None


async def _pacemaker() -> dict[str, bool]:
    cib = await _query("cibadmin", "--query", "--scope", "configuration")
    status = cib and await _query("crm_mon", "--output-as=xml", "--inactive")
    # While it starts, stops or hangs, what it has saved counts.
    cib = cib or await _READERS[PACEMAKER].read(partial(_read, SAVED_CIB))
    return await asyncio.to_thread(pacemaker_items, cib, status)


async def _query(*words: str) -> str:
    """Return the command's output, or "" if it fails."""
    try:
        code, output = await command.run(words, QUERY_TIMEOUT_S, {"PATH": DEFAULT_PATH}, MAX_BYTES)
    except HostError:
        return ""
    return "" if code else output


def pacemaker_items(cib: str, status: str) -> dict[str, bool]:
    """Return the items of all primitives. Raises `HostError`.

    Only Pacemaker can evaluate its rules and defaults, so an item is disarmed only if `crm_mon`
    shows every instance of its resource as unmanaged, or as disabled and stopped. Without that
    answer, only the maintenance mode of the whole cluster disarms it.
    """
    armed: dict[str, bool] = {}
    with suppress(HostError):
        for shown in _xml(status, "pacemaker-result").iter("resource"):
            name = re.sub(r":\d+$", "", shown.get("id", ""))
            is_disabled = shown.get("target_role", "").lower() == "stopped"
            is_idle = is_disabled and shown.get("active") == "false"
            armed[name] = armed.get(name, False) or not (is_idle or shown.get("managed") == "false")
    root, items = _xml(cib, "configuration"), dict[str, bool]()
    by_id = {element.get("id", ""): element for element in root.iter() if element.get("id")}
    usual = not _is_in_maintenance(root)
    for primitive in root.iter("primitive"):
        for item in _primitive_items(primitive, by_id):
            items[item] = items.get(item, False) or armed.get(primitive.get("id", ""), usual)
    return items


def _is_in_maintenance(root: "Element") -> bool:
    said = [
        pair.get("value", "").lower() in ("true", "on", "yes", "y", "1")
        and block.find("rule") is None
        for block in root.findall("crm_config/cluster_property_set")
        for pair in block.findall("nvpair[@name='maintenance-mode']")
    ]
    return bool(said) and all(said)


def _primitive_items(primitive: "Element", by_id: dict[str, "Element"]) -> Iterator[str]:
    def followed(element: "Element") -> "Element":
        return by_id.get(element.get("id-ref", ""), element)

    template = by_id.get(primitive.get("template", ""), primitive)
    standard, kind = template.get("class"), template.get("type", "")
    if standard in ("systemd", "service", "lsb"):
        yield unit_item(kind)
        if standard == "lsb":  # `import` makes it a script
            yield script_item(primitive.get("id", ""))
    elif standard == "ocf":
        parameters = (
            (pair.get("name") or followed(pair).get("name", ""), followed(pair).get("value", ""))
            for source in dict.fromkeys((primitive, template))
            for block in source.findall("instance_attributes")
            for pair in followed(block).findall("nvpair")
        )
        agent = f"{template.get('provider')}:{kind}"
        yield from agent_items(agent, primitive.get("id", ""), parameters)


def _keepalived(pids: list[str]) -> tuple[dict[str, bool], str]:
    """Read the file of each process, which may be in a container that uses this network."""
    files: dict[tuple[str, str], None] = {}
    for pid in pids:
        process = PROC / pid
        with suppress(FileNotFoundError, ProcessLookupError):  # it was forked for a script
            words = _read(f"{process.path}/cmdline")
            options = set(words.split("\0"))
            if not words or (options & {"-C", "--check"} and not options & {"-P", "--vrrp"}):
                continue
            is_ours = (process / "ns/mnt").readlink() == (PROC / "self/ns/mnt").readlink()
            root = "" if is_ours else f"{process.path}/root"
            cwd = process / "cwd"
            named = [str(Path(cwd.readlink(), one)) for one in _FILE_OPTION.findall(words)]
            usual = [path for path in KEEPALIVED_CONFS if Path(root + path).exists()]
            files[(named or usual or KEEPALIVED_CONFS)[0], root] = None
    found = [keepalived_items(path, root) for path, root in files]
    problem = next((problem for _, problem in found if problem), "")
    return {item: True for items, _ in found for item in items}, problem


def keepalived_items(path: str, root: str = "") -> tuple[list[str], str]:
    """Return the addresses and hooks of all VRRP instances, and why some may be missing.

    Lines for other servers count too, because those run keepalived with the same file. Raises
    `HostError` or `OSError`.
    """
    items, problem = list[str](), ""
    text = "\n".join(_lines(path, root, {}, set()))
    for block in re.findall(r"\bvirtual_ipaddress(?:_excluded)?\s*\{([^}]*)\}", text):
        for line in block.splitlines():
            first = next((word for word in line.split() if not word.startswith("@")), "")
            items += (found := list(address_items(first)))
            if first and not found:
                problem = f"{path} has {first[:40]} in place of an address"
    # An instance may have only hooks, which `import` names after it or after its sync group.
    if re.search(r"\bnotify(_master|_backup|_fault|_stop)?\s", text):
        items += (script_item(f"{name}-notify") for name in _INSTANCE.findall(text))
    return items, problem


def _lines(path: str, root: str, variables: dict[str, list[str]], seen: set[str]) -> Iterator[str]:
    """Yield a file's lines without comments, with variables and includes replaced.

    A variable may have a value for each server. A line that uses it is yielded for each.
    """
    if path in seen:
        return
    seen.add(path)
    if len(seen) > MAX_FILES:
        raise HostError(f"its configuration has more than {MAX_FILES} files")
    for written in _read(root + path).splitlines():
        bare = re.split("[#!]", written)[0]
        lines = _replaced(bare, variables)
        if defined := _DEFINITION.fullmatch(bare):
            others = variables.get(defined[1], []) if bare.lstrip().startswith("@") else []
            values = [*others, *(line.partition("=")[2].strip() for line in lines)]
            variables[defined[1]] = values[-MAX_VALUES:]
        elif included := _INCLUDE.fullmatch(lines[0]):
            if "{" in included[1]:
                raise HostError(f"{path} has an include with braces")
            pattern = os.path.normpath(Path(path).parent / included[1])
            for each in sorted(filter(os.path.isfile, glob.glob(root + pattern))):  # noqa: PTH207
                yield from _lines(each.removeprefix(root), root, variables, seen)
        else:
            yield from lines


def _replaced(line: str, variables: dict[str, list[str]]) -> list[str]:
    lines = [line[:1024]]
    for found in _VARIABLE.finditer(lines[0]):
        values = variables.get(found[1] or found[2], [found[0]])
        lines = [one.replace(found[0], value, 1)[:1024] for one in lines for value in values]
        del lines[MAX_VALUES:]
    return lines


def expresscluster_items(text: str) -> dict[str, bool]:
    """Return the addresses, disks and scripts of a `clp.conf`. Raises `HostError`."""
    items: list[str] = []
    for resource in _xml(text, "root").findall("resource/*"):
        if resource.tag == "exec":
            items.append(script_item(resource.get("name", "")))
        elif resource.tag in ("fip", "vip"):
            items += (one for ip in resource.iter("ip") for one in address_items(ip.text or ""))
        else:
            paths = (e.text for e in resource.iter() if e.tag in ("point", "device", "dppath"))
            items += (path_item(path) for path in paths if path and path.startswith("/"))
    return dict.fromkeys(items, True)
