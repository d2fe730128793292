"""Defines what this server's pulse hears from the others. Plain data, produced by
`ports.peers.Peers`."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class PathView:
    """One heartbeat path (the name of a network): when it was last heard, and how many heartbeats
    are missing now."""

    heard_at: float | None
    missed: int


@dataclass(frozen=True, slots=True)
class PeerView:
    """One other server as this server's pulse sees it. Times are CLOCK_MONOTONIC seconds.

    `suspect`: at least 2 heartbeats missed on all paths (the challenge may start).
    `silent`: at least K missed on all paths. `heard_at`: newest heartbeat on any path.
    `sees_silent`: the servers that this peer's own last heartbeat reports as silent.
    `store`: what the peer says of its store: "quorum", "no-quorum" or "unknown".
    `agent_alive`: the peer's pulse has heard from its agent within the dead-man deadline.
    `distant`: the peer is no neighbour, so `heard_at` may be old although nothing is missed.
    `generation`: that of the store which the peer had accepted when it was last heard.
    """

    server: str
    paths: Mapping[str, PathView]
    heard_at: float | None
    suspect: bool
    silent: bool
    boot_id: str | None = None
    sees_silent: frozenset[str] = frozenset()
    store: str = "unknown"
    agent_alive: bool | None = None
    distant: bool = False
    generation: int = 0


@dataclass(frozen=True, slots=True)
class PeersView:
    """The pulse's whole view at `taken_at`.

    `late_ms` is how late the pulse itself ran at worst within the last detection time (am I slow?).
    `pulse_alive` is false if no view has come for longer than the pulse promises. `paused` means
    that the pulse itself stood still for more than H.

    `dead_man_s` is the deadline D that the pulse enforces. `proven_at` is the send time of the
    newest renewal that it knows of, which outlives the agent. `watchdog_s` is the time-out of the
    hardware watchdog that it feeds, 0 while none is armed. `holds` means that the pulse knows of
    something here that must not outlive D, and will then stop feeding.

    `condemned` means that the pulse found a poison pill for this boot. `stretch` is the newest
    `agent hold` that it received, `stretched_until` its end. `asks` means that the pulse needs to
    know which groups still belong to this server, because no majority and this server hear each
    other, or because something is frozen here. `frozen` are the groups that the pulse keeps frozen
    until the store has confirmed them. `thawed_at` tells when others continued.

    `self_fencing` means that the pulse lets the watchdog reset this server when it is cut off; it
    is None for a pulse that cannot. `unheard_since` tells since when no majority can have
    acknowledged a server; see `pulse.witnesses`.
    """

    taken_at: float
    peers: Mapping[str, PeerView] = field(default_factory=dict)
    late_ms: float = 0.0
    pulse_alive: bool = False
    paused: bool = False
    dead_man_s: float = 0.0
    proven_at: float | None = None
    watchdog_s: float = 0.0
    holds: bool = False
    condemned: bool = False
    stretch: str = ""
    stretched_until: float = 0.0
    asks: bool = False
    frozen: frozenset[str] = frozenset()
    thawed_at: Mapping[str, float] = field(default_factory=dict)
    self_fencing: bool | None = None
    unheard_since: Mapping[str, float] = field(default_factory=dict)

    def was_frozen(self, since: float, group: str | None = None) -> bool:
        """Return whether the group (any group, without a name) is frozen, or was at some moment
        since then. Observations from that time say nothing."""
        if group is None:
            return bool(self.frozen) or any(at >= since for at in self.thawed_at.values())
        return group in self.frozen or self.thawed_at.get(group, float("-inf")) >= since
