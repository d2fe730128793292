"""Defines the heartbeat daemon's view of the other servers, as `ports.peers.Peers` reports it."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class PathView:
    """One heartbeat path: when it was last heard, and how many heartbeats are missing now."""

    heard_at: float | None
    missed: int


@dataclass(frozen=True, slots=True)
class PeerView:
    """One other server as the local heartbeat daemon sees it. Times are CLOCK_MONOTONIC seconds.

    `suspect`: at least 2 heartbeats missed on all paths (the challenge may start). `silent`: at
    least K missed on all paths. `heard_at`: newest heartbeat on any path. `sees_silent`: the
    servers that this peer's own last heartbeat reports as silent. `store`: the state of the peer's
    store: "quorum", "no-quorum" or "unknown". `agent_alive`: the peer's heartbeat daemon has heard
    from its agent within the dead-man deadline. `distant`: the peer is no neighbour, so `heard_at`
    may be old although nothing is missed. `generation`: the store generation that the peer had
    accepted when it was last heard.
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
    """The complete view of the heartbeat daemon at `taken_at`.

    `late_ms` is the daemon's worst scheduling delay within the last detection time. `pulse_alive`
    is false if its next view is overdue. `paused` means that the daemon itself stalled for more
    than one heartbeat interval.

    `dead_man_s` is the deadline D that the daemon enforces. `proven_at` is the send time of the
    last lease renewal that it knows of, which outlives the agent. `watchdog_s` is the timeout of
    the hardware watchdog that it feeds, 0 while none is armed. `holds` means that something here
    must not outlive D, so the daemon will then stop feeding.

    `condemned` means that the daemon found a poison pill for this boot. `stretch` is the newest
    `agent hold` that it received, `stretched_until` its end. `asks` means that the daemon needs to
    know which groups still belong to this server, because it has no two-way contact with a
    majority, or because something is frozen here. `frozen` are the groups that stay frozen until
    the store has confirmed them. `thawed_at` tells when other groups were thawed.

    `self_fencing` means that the daemon lets the watchdog reset this server when it is cut off; it
    is None for a daemon that cannot. `unheard_since` tells since when no majority can have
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
        """Return whether the group (by default, any group) has been frozen since that time.

        Observations made while it was frozen are meaningless.
        """
        if group is None:
            return bool(self.frozen) or any(at >= since for at in self.thawed_at.values())
        return group in self.frozen or self.thawed_at.get(group, float("-inf")) >= since
