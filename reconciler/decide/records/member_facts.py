"""The settings of a server's store member, as a part of `ServerFacts`."""

from pydantic import BaseModel, ConfigDict


class MemberFacts(BaseModel):
    """What the member runs with.

    It serves clients on `addresses` and other members on `peer_addresses`. `members_only`: the
    peer port refuses client certificates. `restart_due`: its files are newer than its process.
    `ignores_members_only`: a handshake has shown that it accepts them anyway; None if unknown.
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
