"""Pacemaker with corosync in a bare lab: the same service, address and BMCs as our own group has.

It runs with its defaults, and tuned far beyond them: a token of 300 ms, and a fence agent that does
not wait after its command.
"""

import shlex
import time
from typing import Any
from xml.etree.ElementTree import Element, SubElement, tostring

from clusterctl.lab import plan
from clusterctl.lab.demo.story import ADDRESS, PORT, STEP_S, Lab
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


def start(lab: Lab, server: str, *, tuned: bool) -> None:
    servers = plan.load(lab.directory).servers
    nodes = "".join(NODE % (s.name, s.number, s.addresses["private"]) for s in servers)
    quorum = "  two_node: 1\n" if len(servers) == 2 else ""
    place.run_on(lab, server, "sh", "-c", START, COROSYNC % (TUNING * tuned, quorum, nodes))


def configure(lab: Lab, *, tuned: bool) -> None:
    text = tostring(_configuration(plan.load(lab.directory), tuned=tuned), encoding="unicode")
    _until(lab, "cibadmin", "--modify", "--scope", "configuration", "--xml-text", text)


def settle(lab: Lab) -> None:
    """Wait until all servers are online and nothing is left to do."""
    online = f"Online: [ {' '.join(place.servers_of(lab))} ]"
    _until(lab, "sh", "-c", 'crm_mon -1 | grep -F "$0"', online)
    _until(lab, "crm_resource", "--wait", "--timeout=10s")


def _until(lab: Lab, *command: str) -> None:
    deadline = time.monotonic() + STEP_S
    while True:
        try:
            place.run_on(lab, place.SERVERS[0], *command)
        except plan.LabError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)
        else:
            return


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
    group = SubElement(resources, "group", id="web")
    _pairs(group, "meta_attributes", "stays", {"resource-stickiness": 100})
    ocf = {"class": "ocf", "provider": "heartbeat"}
    _primitive(group, "address", {**ocf, "type": "IPaddr2"}, {"ip": ADDRESS, "cidr_netmask": 24})
    program, *words = place.service_command(ADDRESS, PORT)
    service = {"binfile": program, "cmdline_options": shlex.join(words)}
    _primitive(group, "server", {**ocf, "type": "anything"}, service)
    return whole


def _primitive(parent: Element, name: str, kind: dict[str, str], values: dict[str, Any]) -> None:
    primitive = SubElement(parent, "primitive", kind, id=name)
    _pairs(primitive, "instance_attributes", f"{name}-values", values)


def _pairs(parent: Element, tag: str, name: str, values: dict[str, Any]) -> None:
    pairs = SubElement(parent, tag, id=name)
    for key, value in values.items():
        SubElement(pairs, "nvpair", id=f"{name}-{key}", name=key, value=str(value))
