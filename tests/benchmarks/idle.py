"""What a server costs while nothing happens: 10 groups, all on one server, and 20 monitors."""

import hmac
import json
import socket
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from clusterctl.bootstrap.store_lead import LOOK_EVERY_S
from clusterctl.lab.demo.story import Lab
from tests.benchmarks import machine, place, scale

GROUPS, OWNER = 10, "n1"
SECONDS = LOOK_EVERY_S
"""A shorter measurement would either miss the check of etcd's leadership or overweight it."""
SETTLE_S = LOOK_EVERY_S
"""The enrolment service's first check after an apply costs more than its later ones."""
ONLINE_S = 120.0
PARTS = {"reconciler.agent": "agent", "reconciler.pulse": "pulse", "reconciler.probe": "probe"}
PARTS |= {"reconciler.runner": "runner", "etcd --": "etcd"}
PARTS |= {"clusterctl.bootstrap.enrolment": "enrolment"}
COUNTED = ("agent", "pulse", "probe")


def specs() -> str:
    """Each group: an address and a web server; each with a `process` and an `http` monitor."""
    texts = []
    for number in range(GROUPS):
        name, address = f"g{number}", f"10.77.2.{101 + number}"
        ip = {"group": name, "type": "floating-ip", "address": f"{address}/24"}
        command = place.service_command(address, 8080)
        web = {"group": name, "type": "application", "command": command}
        http = {"type": "http", "activeWith": f"group/{name}", "url": f"http://{address}:8080/"}
        process = {"type": "process", "resource": f"{name}-web"}
        for kind, called, spec in (
            ("Group", name, {"servers": [OWNER, "n2", "n3"]}),
            ("Resource", f"{name}-address", ip),
            ("Resource", f"{name}-web", web),
            ("Monitor", f"{name}-http", {**http, "target": f"resource/{name}-web"}),
            ("Monitor", f"{name}-process", {**process, "target": f"resource/{name}-web"}),
        ):
            head = {"apiVersion": "clusterctl/v1", "kind": kind, "metadata": {"name": called}}
            texts.append(json.dumps({**head, "spec": spec}) + "\n")
    return "---\n".join(texts)


def measure(lab: Lab, seconds: float = SECONDS, groups: int = GROUPS) -> list[dict[str, Any]]:
    """One run for each server: {"server", "parts": {part: {cpu, rss, pss, wakes}}, sums}."""
    more = scale.small_groups(groups - GROUPS)
    place.apply(lab, f"{specs()}---\n{more}" if more else specs())
    end = time.monotonic() + ONLINE_S
    while _online(lab) < groups:
        if time.monotonic() > end:
            raise TimeoutError(f"not all of {groups} groups came online")
        time.sleep(1.0)
    machine.busy_percent(SETTLE_S)
    pids = {pid: part for server in place.SERVERS for pid, part in _processes(lab, server).items()}
    servers = {pid: s for s in place.SERVERS for pid in _processes(lab, s)}
    costs = machine.cost_of(pids, seconds)
    coordinator = place.status(lab)["coordinator"]
    floor = echo_percent(min(seconds, 3.0), signed=True)
    runs = []
    for server in place.SERVERS:
        parts: dict[str, dict[str, float]] = {}
        for pid, cost in costs.items():
            if servers[pid] == server:
                part = parts.setdefault(pids[pid], {"cpu": 0, "rss": 0, "pss": 0, "wakes": 0})
                for word in part:
                    part[word] = round(part[word] + getattr(cost, word), 2)
        counted = [parts[name] for name in COUNTED if name in parts]
        runs.append(
            {
                "server": server,
                "coordinator": server == coordinator,
                "parts": parts,
                "spent": {name: parts[name]["cpu"] for name in COUNTED if name in parts},
                "because": _because(parts, floor),
                "cpu_percent": round(sum(part["cpu"] for part in counted), 2),
                "agent_and_pulse_pss_mib": round(
                    sum(parts[name]["pss"] for name in ("agent", "pulse") if name in parts), 1
                ),
                "load": machine.load(),
            }
        )
    return runs


def whole_servers(lab: Lab, programs: Sequence[str]) -> list[float]:
    """Return what these programs cost on each server, in percent of a core."""
    marks = dict.fromkeys(programs, "")
    servers = {pid: s for s in place.SERVERS for pid in _processes(lab, s, marks)}
    machine.busy_percent(SETTLE_S)
    costs = machine.cost_of(servers, SECONDS)
    return [
        round(sum(cost.cpu for pid, cost in costs.items() if servers[pid] == server), 2)
        for server in place.SERVERS
    ]


def _because(parts: dict[str, dict[str, float]], floor: float) -> str:
    return (
        f"A loop that only signs, sends, receives and checks the heartbeats takes {floor:g}. "
        f"The agent's threads wake {parts['agent']['wakes']:.0f} times a second: for the renewal "
        "through gRPC, the pulse's views, the kill list, and a look at each resource every 10 s."
    )


def _online(lab: Lab) -> int:
    """The store may not answer in time while many groups start."""
    printed = lab.clusterctl("status", "-o", "json", check=False) or "{}"
    return sum(group["phase"] == "online" for group in json.loads(printed).get("groups", ()))


def echo_percent(seconds: float, *, signed: bool = False) -> float:
    """The floor of a pulse: every 50 ms a datagram to and from two peers on two networks."""
    key = hmac.new(bytes(32), digestmod="sha256")

    def tag(data: bytes) -> bytes:
        signing = key.copy()
        signing.update(data)
        return signing.digest()

    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as link:
        link.bind(("127.0.0.1", 0))
        link.connect(link.getsockname())
        used, end = time.thread_time(), time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(0.05)
            for _ in range(4):
                link.send(bytes(268) + tag(bytes(268)) if signed else bytes(300))
                arrived = link.recv(1024)
                if signed:
                    hmac.compare_digest(tag(arrived[:-32]), arrived[-32:])
    return round(100 * (time.thread_time() - used) / seconds, 2)


def _processes(lab: Lab, server: str, marks: Mapping[str, str] = PARTS) -> dict[int, str]:
    """Our processes of a server, as this machine numbers them: those below its init."""
    namespace = _namespace(lab, server)
    found = {}
    for entry in Path("/proc").iterdir():
        if not entry.name.isdigit():
            continue
        try:
            if (entry / "ns" / "pid").readlink() != namespace:
                continue
            command = (entry / "cmdline").read_bytes().replace(b"\0", b" ").decode()
        except OSError:
            continue
        for mark, part in marks.items():
            if mark in command:
                found[int(entry.name)] = part
    return found


def _namespace(lab: Lab, server: str) -> Path:
    text = lab.lab("exec", server, "--", "readlink", "/proc/self/ns/pid")
    return Path(text.strip())
