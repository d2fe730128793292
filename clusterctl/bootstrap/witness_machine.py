"""Keeps apart the witnesses of several clusters on one machine: their ports and their units."""

import socket
from contextlib import suppress
from pathlib import Path

from clusterctl.bootstrap import units
from clusterctl.host.facts import require_free
from clusterctl.host.layout import BootstrapError, Layout, write_file

DEFAULT_PORTS = range(7410, 7474, 2)


def units_of(layout: Layout) -> tuple[str, ...]:
    """Return the units of a server or a witness. etcd, the agent and enrolment come first."""
    if not layout.witness_of:
        return units.ETCD, units.AGENT, units.ENROLMENT, units.DRAIN
    parts = ("etcd", "agent", "keys")
    return tuple(f"clusterctl-witness-{part}@{layout.witness_of}.service" for part in parts)


def how_to_start(layout: Layout) -> str:
    """Return what a supervisor other than systemd must run for a witness; "" for a server."""
    if not layout.witness_of:
        return ""
    return (
        "which your supervisor must start with: python -m clusterctl.bootstrap.launcher etcd "
        f"--config-file {layout.etcd_config}; reconciler --config {layout.agent_config}; "
        f"python -m clusterctl.bootstrap.enrolment --witness-of {layout.witness_of}"
    )


def how_to_remove(layout: Layout) -> str:
    """Return what to do on the machine of a witness that has left its cluster."""
    stop = f"systemctl disable --now {' '.join(units_of(layout))}"
    return f"{stop}, then remove {layout.configuration} and {layout.state}"


def refuse_mixed_use(layout: Layout) -> None:
    """Refuse to make one machine both a witness and an ordinary server.

    An agent regards all floating addresses of its machine as its own, and would remove those of the
    other cluster. Fencing the server would also take the witness's vote away.
    """
    if layout.witness_of:
        server = Layout(layout.root)
        if server.agent_config.exists():
            raise BootstrapError(
                "this machine is a server of a cluster, so it cannot be a witness too; if it has "
                f"left that cluster, first remove {server.configuration}"
            )
    elif names := [w.witness_of for w in layout.witnesses() if w.agent_config.exists()]:
        raise BootstrapError(
            f"this machine is a witness of {', '.join(names)}, so it cannot be a server too; to "
            "join another cluster, add --witness"
        )


def reserve_port(layout: Layout, address: str, wanted: int | None) -> int:
    """Return the witness's first port, and keep other witnesses of this machine from taking it.

    The port cannot change once the witness has joined. Raises `BootstrapError`.
    """
    own = _reserved(layout)
    if own is not None and wanted in (None, own):
        return own
    if own is not None and layout.agent_config.exists():
        raise BootstrapError(
            f"this witness uses port {own}; to change it, leave the cluster and join again"
        )
    # A witness that is stopped holds no socket, but needs its ports again later.
    others = {_reserved(each): each.witness_of for each in layout.witnesses() if each != layout}
    problem = ""
    for port in [wanted] if wanted else DEFAULT_PORTS:
        if users := [others[near] for near in (port - 1, port, port + 1) if near in others]:
            problem = f"port {port} or {port + 1} belongs to the witness of {users[0]}"
        elif not _is_free(address, port):
            problem = f"port {port} or {port + 1} of {address} is in use"
        else:
            write_file(_port_file(layout), f"{port}\n")
            return port
    raise BootstrapError(f"{problem}; choose another --port")


def _port_file(layout: Layout) -> Path:
    return layout.configuration / "port"


def _reserved(layout: Layout) -> int | None:
    with suppress(FileNotFoundError, ValueError):
        return int(_port_file(layout).read_text())
    return None


def _is_free(address: str, port: int) -> bool:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    try:
        require_free((address, "127.0.0.1"), (port, port + 1))
        with socket.socket(family, socket.SOCK_DGRAM) as heartbeats:
            heartbeats.bind((address, port))
    except (BootstrapError, OSError):
        return False
    return True
