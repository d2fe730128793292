"""Reads /etc/clusterctl/cluster.json: the cluster-wide settings chosen by `cluster init`.

Every server that joins gets a copy.
"""

import ipaddress
import json
import socket
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from clusterctl.host.layout import CLIENT_PORT, PEER_PORT, BootstrapError, read_file


class Facts(BaseModel):
    """The cluster-wide settings: name, networks, and etcd's timers (in ms) and ports.

    `networks` maps names to CIDRs. Every store member has an address in the first network.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    cluster: str
    networks: dict[str, str]
    profile: str = "default"
    etcd_heartbeat_ms: int
    etcd_election_ms: int
    client_port: int = Field(default=CLIENT_PORT, ge=1, le=65535)
    peer_port: int = Field(default=PEER_PORT, ge=1, le=65535)

    @property
    def ports(self) -> tuple[int, int]:
        return self.client_port, self.peer_port

    def to_json(self) -> dict[str, Any]:
        """Return the settings as JSON.

        Default ports are omitted, because older servers refuse unknown fields.
        """
        is_usual = self.ports == (CLIENT_PORT, PEER_PORT)
        return self.model_dump(exclude={"client_port", "peer_port"} if is_usual else None)

    def to_text(self) -> str:
        return json.dumps(self.to_json(), indent=2) + "\n"


def read_facts(path: Path) -> Facts:
    """Read the settings in cluster.json. Raises `BootstrapError` if there is no cluster yet."""
    try:
        return Facts.model_validate_json(read_file(path, "the cluster's settings file"))
    except ValidationError as error:
        raise BootstrapError(f"{path} is damaged: copy it from another server") from error


def by_network(networks: Mapping[str, str], addresses: Sequence[str]) -> dict[str, str]:
    """Map the name of each network to the server's address in that network.

    Refuses addresses outside all networks, and a server without an address in the first network.
    """
    found: dict[str, str] = {}
    for text in addresses:
        try:
            address = ipaddress.ip_address(text)
        except ValueError as error:
            raise BootstrapError(f"{text!r} is not an IP address") from error
        inside = [name for name, cidr in networks.items() if address in ipaddress.ip_network(cidr)]
        if not inside:
            known = ", ".join(f"{name} {cidr}" for name, cidr in networks.items())
            raise BootstrapError(f"address {text} is in none of the networks ({known})")
        found.setdefault(inside[0], text)
    first = next(iter(networks))
    if first not in found:
        raise BootstrapError(
            f"this server has no address in network {first} ({networks[first]}), which carries the "
            "store; add --address"
        )
    return found


def require_local(addresses: Sequence[str]) -> None:
    """Refuse an address that this machine does not have, before anything depends on it."""
    for text in addresses:
        family = socket.AF_INET6 if ":" in text else socket.AF_INET
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            try:
                probe.bind((text, 0))
            except OSError as error:
                raise BootstrapError(
                    f"this machine has no address {text}; see `ip -brief address`"
                ) from error


def require_free(addresses: Sequence[str], ports: Sequence[int]) -> None:
    """Refuse TCP ports that another program uses, before anything is written.

    Otherwise etcd would fail later, in a less obvious place.
    """
    for port in ports:
        for text in addresses:
            family = socket.AF_INET6 if ":" in text else socket.AF_INET
            with socket.socket(family, socket.SOCK_STREAM) as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                try:
                    probe.bind((text, port))
                except OSError as error:
                    raise BootstrapError(
                        f"port {port} of {text} is in use; find the program with "
                        f"`ss -ltnp 'sport = :{port}'` (if it is the distribution's etcd: "
                        "`systemctl disable --now etcd`) and repeat this command"
                    ) from error
