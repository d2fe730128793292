"""Pacemaker with corosync in a bare lab: the same service, address and BMCs as our own group has.

It runs with its defaults, and tuned far beyond them: a token of 300 ms, and a fence agent that does
not wait after its command.
"""

import shlex
import shutil
from collections.abc import Callable, Mapping
from typing import Any
from xml.etree.ElementTree import Element, SubElement, tostring

from clusterctl.lab import plan
from clusterctl.lab.demo.story import ADDRESS, PORT, Lab
from tests.benchmarks import place

PROGRAMS = ("pacemakerd", "corosync", "cibadmin", "fence_ipmilan")
# The check of the links must be faster than the token, or the membership flaps.
TUNING = """  token: 300
  token_coefficient: 0
  interface {
    linknumber: 0
    knet_ping_interval: 50
    knet_ping_timeout: 200
    knet_pong_count: 1
  }
"""
COROSYNC = """totem {
  version: 2
  cluster_name: bench
  transport: knet
%s}
system {
  allow_knet_handle_fallback: yes
  move_to_root_cgroup: no
}
logging {
  to_syslog: no
  to_stderr: yes
}
quorum {
  provider: corosync_votequorum
%s}
nodelist {
%s}
"""
NODE = "  node {\n    name: %s\n    nodeid: %d\n    ring0_addr: %s\n  }\n"
START = """exec </dev/null >>/var/log/peer.log 2>&1
mkdir -p /run/resource-agents
printf %s "$0" >/etc/corosync/corosync.conf
corosync && setsid -f pacemakerd"""
DIAGNOSIS = """exec 2>&1
timeout 10 crm_simulate --live-check --simulate
grep -E 'warning|error|crit' /var/log/pacemaker/pacemaker.log | tail -n 20"""


def is_installed() -> bool:
    return all(shutil.which(program, path="/usr/sbin") for program in PROGRAMS)


def start(lab: Lab, server: str, *, tuned: bool) -> None:
    servers = plan.load(lab.directory).servers
    nodes = "".join(NODE % (s.name, s.number, s.addresses["private"]) for s in servers)
    quorum = "  two_node: 1\n" if len(servers) == 2 else ""
    place.run_on(lab, server, "sh", "-c", START, COROSYNC % (TUNING * tuned, quorum, nodes))


def configure(lab: Lab, *, tuned: bool, workload: Callable[[Element], None] | None = None) -> None:
    """`workload` adds to the configuration what runs instead of the web service."""
    whole = _configuration(plan.load(lab.directory), tuned=tuned)
    (workload or _add_web)(whole)
    text = tostring(whole, encoding="unicode")
    _wait_online(lab)  # a change during the first election may never reach the winner
    _until(lab, "cibadmin", "--modify", "--scope", "configuration", "--xml-text", text)


def settle(lab: Lab) -> None:
    """Wait until all servers are online and nothing is left to do."""
    _wait_online(lab)
    finish(lab)


def finish(lab: Lab) -> None:
    """Wait until nothing is left to do."""
    try:
        _until(lab, "crm_resource", "--wait", "--timeout=10s")
    except plan.LabError as error:  # the lab and its logs are removed afterwards
        state = place.run_on(lab, place.SERVERS[0], "sh", "-c", DIAGNOSIS)
        raise plan.LabError(f"{error}\n{state}") from None


def set_target(lab: Lab, resource: str, role: str) -> None:
    words = ("--meta", "--set-parameter", "target-role", "--parameter-value", role)
    _until(lab, "crm_resource", "--resource", resource, *words)


def switch_over(lab: Lab, clone: str, server: str) -> None:
    """Move the primary, and leave no constraint that would decide a later promotion."""
    _until(lab, "crm_resource", "--resource", clone, "--move", "--promoted", "--node", server)
    finish(lab)
    _until(lab, "crm_resource", "--resource", clone, "--clear")


def _wait_online(lab: Lab) -> None:
    online = f"Online: [ {' '.join(place.servers_of(lab))} ]"
    _until(lab, "sh", "-c", 'crm_mon -1 | grep -F "$0"', online)


def _until(lab: Lab, *command: str) -> None:
    place.run_until_success(lab, place.SERVERS[0], *command)


def _configuration(lab: plan.Plan, *, tuned: bool) -> Element:
    whole = Element("configuration")
    options = {"stonith-action": "off", "dc-deadtime": "2s", "startup-fencing": "false"}
    _pairs(SubElement(whole, "crm_config"), "cluster_property_set", "options", options)
    resources = SubElement(whole, "resources")
    for server in lab.servers:
        bmc = {
            "ip": server.bmc_address,
            "username": plan.BMC_USER,
            "password_script": f"/bin/cat /etc/clusterctl/secrets/bmc-{server.name}",
            "lanplus": 1,
            "cipher": 3,
            "power_wait": 0 if tuned else 2,
            "pcmk_host_list": server.name,
        }
        kind = {"class": "stonith", "type": "fence_ipmilan"}
        _primitive(resources, f"bmc-{server.name}", kind, bmc)
    return whole


def _add_web(whole: Element) -> None:
    group = SubElement(_section(whole, "resources"), "group", id="web")
    _pairs(group, "meta_attributes", "stays", {"resource-stickiness": 100})
    ocf = {"class": "ocf", "provider": "heartbeat"}
    _primitive(group, "address", {**ocf, "type": "IPaddr2"}, {"ip": ADDRESS, "cidr_netmask": 24})
    program, *words = place.service_command(ADDRESS, PORT)
    service = {"binfile": program, "cmdline_options": shlex.join(words)}
    _primitive(group, "server", {**ocf, "type": "anything"}, service)


def add_promotable(
    whole: Element,
    name: str,
    agent: str,
    parameters: Mapping[str, Any],
    timeouts_s: Mapping[str, int],
    *,
    monitor_s: int,
) -> None:
    """Add the stopped clone `NAME-clone`, with notifications."""
    clone = SubElement(_section(whole, "resources"), "clone", id=f"{name}-clone")
    meta = {"promotable": "true", "notify": "true", "target-role": "Stopped"}
    _pairs(clone, "meta_attributes", f"{name}-meta", meta)
    provider, _, kind = agent.partition(":")
    ocf = {"class": "ocf", "provider": provider, "type": kind}
    operations = SubElement(_primitive(clone, name, ocf, parameters), "operations")
    once = [{"name": action, "interval": "0"} for action in timeouts_s]
    # Pacemaker tells the two monitors apart by their intervals.
    monitors = [
        {"name": "monitor", "role": role, "interval": f"{seconds}s"}
        for role, seconds in (("Promoted", monitor_s), ("Unpromoted", monitor_s + 1))
    ]
    for number, each in enumerate((*once, *monitors)):
        timeout = f"{timeouts_s[each['name']]}s"
        SubElement(operations, "op", each, id=f"{name}-{number}", timeout=timeout)


def add_address_of_primary(whole: Element, clone: str, address: str) -> None:
    """Add an address that starts after the promotion, and stops after the demotion."""
    kind = {"class": "ocf", "provider": "heartbeat", "type": "IPaddr2"}
    _primitive(_section(whole, "resources"), "address", kind, {"ip": address, "cidr_netmask": 24})
    constraints = _section(whole, "constraints")
    beside = {"rsc": "address", "with-rsc": clone, "with-rsc-role": "Promoted", "score": "INFINITY"}
    SubElement(constraints, "rsc_colocation", beside, id="beside")
    for first, then in (("promote", "start"), ("demote", "stop")):
        order = {"first": clone, "first-action": first, "then": "address", "then-action": then}
        SubElement(constraints, "rsc_order", order, id=f"after-{first}", symmetrical="false")


def _section(whole: Element, tag: str) -> Element:
    found = whole.find(tag)
    return SubElement(whole, tag) if found is None else found


def _primitive(
    parent: Element, name: str, kind: dict[str, str], values: Mapping[str, Any]
) -> Element:
    primitive = SubElement(parent, "primitive", kind, id=name)
    _pairs(primitive, "instance_attributes", f"{name}-values", values)
    return primitive


def _pairs(parent: Element, tag: str, name: str, values: Mapping[str, Any]) -> None:
    pairs = SubElement(parent, tag, id=name)
    for key, value in values.items():
        SubElement(pairs, "nvpair", id=f"{name}-{key}", name=key, value=str(value))
