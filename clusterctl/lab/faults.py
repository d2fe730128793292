"""Injects the faults of `clusterctl lab`: cut networks, frozen servers, killed processes."""

import json
import os
import signal
import time
from dataclasses import dataclass

from clusterctl.lab import inside, links, plan, power

CUT_TABLE = "clusterctl-cut"
FREEZE_TIMEOUT_S = 5.0
PROGRAMS = ("agent", "pulse", "etcd", "enrolment", "runner", "probe", "spare")
# What a cut may be limited to, as nftables says it; a cut of `all` needs no match.
TRAFFIC = {
    "all": ("",),
    "heartbeat": ("udp dport 7400 ",),
    "store": ("tcp dport {{ {ports} }} ", "tcp sport {{ {ports} }} "),
}


@dataclass(frozen=True, slots=True)
class Cut:
    """Describes a network fault that disconnects `server` on `network`.

    If `other` is set, only the link to that server is cut.

    `traffic` is a key of TRAFFIC. With `direction` set to `in`, the server's incoming packets are
    dropped; with `out`, its outgoing packets are dropped. `loss` is the percentage of packets to
    drop.
    """

    server: str
    network: str
    other: str | None = None
    traffic: str = "all"
    direction: str = "both"
    loss: int = 100


def cut(lab: plan.Plan, cuts: list[Cut]) -> None:
    """Drop the network traffic that the `Cut` objects describe, until `heal` is called."""
    rules = _table(CUT_TABLE)
    present = current_cuts(lab)
    for each in cuts:
        if each not in present:
            rules += _rules(lab, CUT_TABLE, each)
    inside.run_in_lab(lab, ["nft", "-f", "-"], "\n".join(rules) + "\n")


def spare_host(lab: plan.Plan) -> None:
    """Exempt the host's traffic from all network cuts. Traffic between servers stays cut."""
    port = links.host_port("private")
    rules = [
        f"insert rule bridge {CUT_TABLE} forward {side} {port} accept"
        for side in ("iifname", "oifname")
    ]
    inside.run_in_lab(lab, ["nft", "-f", "-"], "\n".join([*_table(CUT_TABLE), *rules]) + "\n")


def heal(lab: plan.Plan) -> None:
    """Reconnect all networks."""
    rules = [*_table(CUT_TABLE), f"delete table bridge {CUT_TABLE}"]
    inside.run_in_lab(lab, ["nft", "-f", "-"], "\n".join(rules) + "\n")


def current_cuts(lab: plan.Plan) -> list[Cut]:
    """Return the active network cuts, as read from the kernel's nftables rules."""
    rules = json.loads(inside.run_in_lab(lab, ["nft", "-j", "list", "ruleset"]))["nftables"]
    found: dict[Cut, None] = {}
    for entry in rules:
        rule = entry.get("rule", {})
        if rule.get("table") == CUT_TABLE and rule.get("comment"):
            server, network, other, traffic, direction, loss = rule["comment"].split("/")
            each = Cut(server, network, other or None, traffic, direction, int(loss))
            found[each] = None
    return list(found)


def _table(table: str) -> list[str]:
    hooks = ("forward", "input", "output")
    chains = "\n".join(f"chain {h} {{ type filter hook {h} priority 0; }}" for h in hooks)
    return [f"table bridge {table} {{\n{chains}\n}}"]


def _rules(lab: plan.Plan, table: str, each: Cut) -> list[str]:
    port = plan.port_name(lab.node(each.server), each.network)
    if each.other:
        other = plan.port_name(lab.node(each.other), each.network)
        out = [f"forward iifname {port} oifname {other}"]
        into = [f"forward iifname {other} oifname {port}"]
    else:
        out = [f"forward iifname {port}", f"input iifname {port}"]
        into = [f"forward oifname {port}", f"output oifname {port}"]
    ways = {"out": out, "in": into, "both": out + into}[each.direction]
    loss = f"numgen random mod 100 < {each.loss} " if each.loss < 100 else ""
    words = (each.server, each.network, each.other or "", each.traffic, each.direction, each.loss)
    verdict = f'{loss}drop comment "{"/".join(map(str, words))}"'
    ports = ", ".join(map(str, lab.store_ports))
    return [
        f"add rule bridge {table} {way} {match.format(ports=ports)}{verdict}"
        for way in ways
        for match in TRAFFIC[each.traffic]
    ]


def require_running(lab: plan.Plan, node: plan.Node) -> None:
    """Raise `LabError` if the server is not running, because no fault can then be injected."""
    state = power.read(lab.node_directory(node.name))
    if not state.running:
        word = "has crashed already" if state.on else "is off"
        raise plan.LabError(f"{node.name} {word}: clusterctl lab power {node.name} on")


def pause(lab: plan.Plan, node: plan.Node) -> None:
    """Freeze a whole server as a hypervisor does: its processes stop, its network is silent."""
    table = links.pause_table(node)
    rules = _table(table)
    for network in node.addresses:
        rules += _rules(lab, table, Cut(node.name, network))
    inside.run_in_lab(lab, ["nft", "-f", "-"], "\n".join(rules) + "\n")
    _freeze(lab, node, frozen=True)


def resume(lab: plan.Plan, node: plan.Node) -> None:
    """Unfreeze a frozen server. The server is not told that it was frozen."""
    _freeze(lab, node, frozen=False)
    table = links.pause_table(node)
    rules = [*_table(table), f"delete table bridge {table}"]
    inside.run_in_lab(lab, ["nft", "-f", "-"], "\n".join(rules) + "\n")


def is_paused(lab: plan.Plan, node: plan.Node) -> bool:
    try:
        return "frozen 1" in (lab.cgroup / node.name / "cgroup.events").read_text()
    except FileNotFoundError:
        return False


def _freeze(lab: plan.Plan, node: plan.Node, *, frozen: bool) -> None:
    cgroup = lab.cgroup / node.name
    (cgroup / "cgroup.freeze").write_text("1" if frozen else "0")
    deadline = time.monotonic() + FREEZE_TIMEOUT_S
    while is_paused(lab, node) != frozen:
        if time.monotonic() > deadline:
            raise plan.LabError(f"{node.name} does not {'freeze' if frozen else 'thaw'}")
        time.sleep(0.002)


def signal_program(lab: plan.Plan, node: plan.Node, program: str, number: signal.Signals) -> int:
    """Send a signal to every process of one program of a server. Return how many there were."""
    if program not in PROGRAMS:
        raise plan.LabError(f"no such program {program!r}; known are {', '.join(PROGRAMS)}")
    pids = inside.processes(power.read(lab.node_directory(node.name)))[program]
    if not pids:
        raise plan.LabError(f"no {program} runs on {node.name}")
    for pid in pids:
        try:
            os.kill(pid, number)
        except ProcessLookupError:
            continue
    return len(pids)
