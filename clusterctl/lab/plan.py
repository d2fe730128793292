"""Describes the layout of a lab: its server names, its addresses and its files.

The description is one JSON file, DIRECTORY/lab.json, which does not change while the lab runs.
Standard library only, because the BMC's power program reads it at every command (see switch.py).
"""

import hashlib
import json
import uuid
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from reconciler.files import replace_file

NETWORKS = ("private", "public", "management")
# This machine is in these too; the public one is the same in every lab, so it stays inside.
HOST_NETWORKS = ("private", "management")
# the interface inside a server that is plugged into each network
INTERFACES = {"private": "eth0", "public": "eth1", "management": "eth2"}
CLIENT = "client"
BMC_USER = "admin"
BMC_PORT = 623
STORE_PORTS = (2379, 2380)
SERVER_LIMIT = 32
INDEX_LIMIT = 60
_FIRST_HOST = 11
_MANAGEMENT_OFFSET = 100  # BMC of n1 is .11 in the management network, n1 itself is .111
_CLIENT_HOST = 200
HOST_HOST = 254


class LabError(Exception):
    """A lab error. Its message says in one sentence what the user has to change."""


@dataclass(frozen=True, slots=True)
class Node:
    """Describes one server, or the client. `number` counts from 1; the client has 0."""

    name: str
    number: int
    addresses: dict[str, str]
    bmc_address: str = ""
    bmc_guid: str = ""


@dataclass(frozen=True, slots=True)
class Plan:
    """Describes a whole lab.

    `programs` lists directories that are prepended to PATH. `visible` lists host directories that
    every server sees at the same path, such as those of the interpreter and the code. `state_mib`
    is the size of the servers' in-memory state directories; 0 puts them on the host's disk.
    `profile` names the timing profile.

    If `systemd` is true, each server boots its own systemd. `image` is the initial root file system
    of such servers, for tests that install clusterctl themselves. If `image` is empty, the servers
    start with the host's files and the running clusterctl code.
    """

    directory: Path
    name: str
    index: int
    python: str
    source: Path
    cgroup_root: Path
    programs: tuple[str, ...]
    visible: tuple[str, ...]
    nodes: tuple[Node, ...]
    state_mib: int = 0
    profile: str = "default"
    stall_tolerance: float | None = None
    systemd: bool = False
    image: str = ""
    store_ports: tuple[int, ...] = STORE_PORTS

    @property
    def lab_id(self) -> str:
        return lab_id(self.directory)

    @property
    def servers(self) -> tuple[Node, ...]:
        return tuple(node for node in self.nodes if node.number)

    @property
    def cgroup(self) -> Path:
        return self.cgroup_root / cgroup_name(self.directory)

    def node(self, name: str) -> Node:
        for node in self.nodes:
            if node.name == name:
                return node
        known = ", ".join(node.name for node in self.nodes)
        raise LabError(f"the lab has no {name!r}; it has {known}")

    def server(self, name: str) -> Node:
        node = self.node(name)
        if not node.number:
            raise LabError("the client is not a server: it has no power, no BMC and no agent")
        return node

    def boots_systemd(self, node: Node) -> bool:
        """Return whether this node runs systemd; the client never does."""
        return self.systemd and node.number > 0

    def cidr(self, network: str) -> str:
        return f"{_prefix(self.index, network)}.0/24"

    def host_address(self, network: str) -> str:
        """Return the address of this machine in a network of the lab."""
        return f"{_prefix(self.index, network)}.{HOST_HOST}"

    def node_directory(self, name: str) -> Path:
        return self.directory / "servers" / name

    def bmc_directory(self, name: str) -> Path:
        return self.directory / "bmc" / name

    def password_file(self, name: str) -> Path:
        """Return the file with the password of a server's BMC.

        All servers get copies under /etc/clusterctl/secrets.
        """
        return self.directory / "secrets" / f"bmc-{name}"

    def save(self) -> None:
        data = asdict(self)
        for key in ("directory", "source", "cgroup_root"):
            data[key] = str(data[key])
        text = json.dumps({"schema": 1, **data}, indent=2)
        replace_file(self.directory / "lab.json", f"{text}\n")


def load(directory: Path) -> Plan:
    """Return the plan of the lab in `directory`. Raise `LabError` if there is none."""
    try:
        data: dict[str, Any] = json.loads((directory / "lab.json").read_text())
    except FileNotFoundError as error:
        raise LabError(f"there is no lab in {directory}") from error
    except (OSError, ValueError) as error:
        raise LabError(f"{directory}/lab.json cannot be read: {error}") from error
    return Plan(
        directory=Path(data["directory"]),
        name=data["name"],
        index=data["index"],
        python=data["python"],
        source=Path(data["source"]),
        cgroup_root=Path(data["cgroup_root"]),
        programs=tuple(data["programs"]),
        visible=tuple(data["visible"]),
        nodes=tuple(Node(**node) for node in data["nodes"]),
        state_mib=data.get("state_mib", 0),
        profile=data.get("profile", "default"),
        store_ports=tuple(data.get("store_ports", STORE_PORTS)),
        stall_tolerance=data.get("stall_tolerance"),
        systemd=data.get("systemd", False),
        image=data.get("image", ""),
    )


def make_nodes(index: int, count: int) -> tuple[Node, ...]:
    """Return `count` servers n1, n2, … and the client."""
    nodes = []
    for number in range(1, count + 1):
        host = _FIRST_HOST + number - 1
        nodes.append(
            Node(
                name=f"n{number}",
                number=number,
                addresses={
                    "private": f"{_prefix(index, 'private')}.{host}",
                    "public": f"{_prefix(index, 'public')}.{host}",
                    "management": f"{_prefix(index, 'management')}.{host + _MANAGEMENT_OFFSET}",
                },
                bmc_address=f"{_prefix(index, 'management')}.{host}",
                bmc_guid=str(uuid.uuid4()),
            )
        )
    client = Node(CLIENT, 0, {"public": f"{_prefix(index, 'public')}.{_CLIENT_HOST}"})
    return (*nodes, client)


def lab_id(directory: Path) -> str:
    """Return the short name of a lab, which is always the same for the same directory."""
    return hashlib.sha256(str(directory).encode()).hexdigest()[:8]


def cgroup_name(directory: Path) -> str:
    return f"clusterctl-lab-{lab_id(directory)}"


def find_cgroup_root() -> Path:
    """Return the mount point of cgroup v2. A lab uses cgroups to kill and freeze whole servers."""
    for line in Path("/proc/self/mounts").read_text().splitlines():
        fields = line.split()
        if len(fields) > 2 and fields[2] == "cgroup2":
            return Path(fields[1])
    raise LabError("cgroup v2 is not mounted; try: mount -t cgroup2 none /sys/fs/cgroup/unified")


def serial_name(server: str) -> str:
    """Return the file name of a server's serial port in the shared directory /srv."""
    return f"serial-{server}"


def port_name(node: Node, network: str) -> str:
    """Return the name of the bridge port that connects a node to a network."""
    return f"{node.name}-{network[:4]}"


def host_interface(lab: str, network: str) -> str:
    """Return this machine's interface in a network of the lab; it has at most 15 characters."""
    return f"cl{lab}{network[:2]}"


def mac(index: int, network: str, number: int, end: int) -> str:
    """Return a fixed, locally administered MAC address for one end of a node's veth pair.

    `end` is 0 for the node's end, and 1 for the bridge's end.

    A bridge adopts the lowest MAC address of its ports. With random addresses, the bridge's address
    would change whenever servers start or stop.
    """
    return f"02:77:{index:02x}:{NETWORKS.index(network):02x}:{number:02x}:{end:02x}"


def _prefix(index: int, network: str) -> str:
    if network == "public":
        # The same in every lab, so that the examples run as they are; this machine is not in it.
        return "10.77.2"
    return f"10.77.{index * 4 + 1 + NETWORKS.index(network)}"
