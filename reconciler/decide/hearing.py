"""Defines the heartbeat daemon's view of the other servers, as `ports.peers.Peers` reports it."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class PathView:
    """The state of a heartbeat path: when the last heartbeat arrived, and how many are missing."""

    heard_at: float | None
    missed: int


@dataclass(frozen=True, slots=True)
class PeerView:
    """The state of another server, as the local heartbeat daemon sees it.

    Times are CLOCK_MONOTONIC seconds. `heard_at` is the time of the peer's newest heartbeat on any
    path. `suspect` means that at least 2 heartbeats were missed on all paths, so the peer may be
    asked to prove that it is alive. `silent` means that the configured number of heartbeats was
    missed on all paths. `distant` means that the peer is not a heartbeat neighbour, so `heard_at`
    may be old although nothing was missed.

    The following fields come from the peer's last heartbeat. `sees_silent` lists the servers that
    the peer considers silent. `store` is the state of its store: "quorum", "no-quorum" or
    "unknown". `agent_alive` means that its agent contacted its heartbeat daemon within the dead-man
    deadline. `generation` is the store generation that the peer had accepted.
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
    pair: str = ""  # see `pair.word`


@dataclass(frozen=True, slots=True)
class PeersView:
    """The state that the local heartbeat daemon reported at `taken_at`.

    `late_ms` is the daemon's worst scheduling delay within the last detection time. `pulse_alive`
    is false if the daemon's next report is overdue. `paused` means that the daemon itself stalled
    for more than one heartbeat interval.

    `dead_man_s` is the dead-man timeout that the daemon enforces. `proven_at` is the send time of
    the last lease renewal that the daemon knows of; it survives a restart of the agent.
    `watchdog_s` is the timeout of the hardware watchdog that the daemon feeds, or 0 while none is
    armed. `holds` means that a local group must not run past the dead-man deadline, so the daemon
    will then stop feeding the watchdog.

    `condemned` means that the daemon found a poison pill for this boot. `stretch` is the newest
    `agent hold` that it received, and `stretched_until` is the end of that hold. `asks` means that
    the daemon needs to know which groups still belong to this server, because it has no two-way
    contact with a majority, or because a group is frozen here. `frozen` are the groups that stay
    frozen until the store has confirmed that this server owns them. `thawed_at` tells when other
    groups were thawed.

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
    carries_pair: bool = True  # False for a daemon of a release without pairs
    mailbox_read_at: float | None = None  # None if the watchdog depends on no poison-pill mailbox
    mailbox_due_at: float | None = None

    def was_frozen(self, since: float, group: str | None = None) -> bool:
        """Return whether the group (by default, any group) has been frozen since that time.

        Observations made while it was frozen are meaningless.
        """
        if group is None:
            return bool(self.frozen) or any(at >= since for at in self.thawed_at.values())
        return group in self.frozen or self.thawed_at.get(group, float("-inf")) >= since
