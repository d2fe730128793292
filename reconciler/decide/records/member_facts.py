"""Defines the settings of a server's etcd member, which are a part of `ServerFacts`."""

from pydantic import BaseModel, ConfigDict


class MemberFacts(BaseModel):
    """The settings with which a server's etcd member runs.

    The member serves clients on `addresses`, and other members on `peer_addresses`. `members_only`
    means that its peer port is configured to refuse client certificates. `ignores_members_only`
    means that a test handshake with a client certificate succeeded anyway; it is None if unknown.
    `restart_due` means that the member's files changed after its process started.
    """

    model_config = ConfigDict(frozen=True, extra="ignore", defer_build=True)

    heartbeat_ms: int
    election_ms: int
    addresses: tuple[str, ...] = ()
    peer_addresses: tuple[str, ...] = ()
    ports: tuple[int, ...] = ()
    members_only: bool = False
    ignores_members_only: bool | None = None
    bounds_memory: bool = False
    restart_due: bool = False
