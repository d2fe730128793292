"""Defines the kind Cluster, which holds the networks and timings of the whole cluster."""

import ipaddress
import math
from contextlib import suppress
from dataclasses import dataclass
from typing import Annotated, ClassVar, Literal, TypeVar
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field

from specs.declaration import live_field, server_field
from specs.document import Document, Model
from specs.heartbeat_path import HeartbeatPathSpec
from specs.scalars import Cidr, Duration, Name

T = TypeVar("T")

NEWER_FIELDS = ("heartbeat_neighbours", "store_election")
"""Fields of the Cluster that an agent can read only if its session names them as features."""

ProfileName = Literal["default", "fast-lan", "no-realtime", "virtual", "wan"]

MOST_TURNS = 2
"""How often a watchdog may count down before it resets the machine, as `iTCO_wdt` does."""
CLOCK_DRIFT = 0.1
"""The maximum relative drift between two clocks (rho)."""
RESET_S = 1.0
"""The time for the reset: cgroup kill, and removal of addresses."""
DEAD_MAN_S = 6.0
SESSION_TTL_S = 10.0
"""The dead-man timeout and session TTL if no stall is tolerated."""
USUAL_WATCHDOG_S = 8.0
"""Many watchdogs support no shorter timeout, so a derived session TTL allows for it."""
LONGEST_FEED_PAUSE_S = 1.0
"""The heartbeat daemon feeds a watchdog at least this often."""


@dataclass(frozen=True, slots=True)
class Timing:
    """All timings of a cluster, with defaults filled in.

    Values are in seconds, except for the two etcd settings, which are in milliseconds.
    """

    heartbeat_interval: float
    heartbeat_misses: int
    challenge_timeout: float
    session_ttl: float
    session_renewal: float
    dead_man: float
    profile: str
    etcd_heartbeat_ms: int
    etcd_election_ms: int
    stall_tolerance: float = 0.0

    @property
    def silence(self) -> float:
        """Return the seconds without any heartbeat after which a server is suspected of failure."""
        return self.heartbeat_interval * self.heartbeat_misses

    @property
    def stop_after(self) -> float:
        """Return the seconds after which groups with `onStoreLoss: stop` are stopped gracefully.

        The time counts from the last confirmed session renewal. It is halfway between the stall
        tolerance and the dead-man timeout.
        """
        return (self.stall_tolerance + self.dead_man) / 2

    @property
    def stale_after(self) -> float:
        """Return the seconds without store contact after which cached records count as stale.

        Stale records are read again before a start. The stall tolerance is not added, because other
        servers may act on evidence of a failure before the tolerance has passed.
        """
        return (self.dead_man - self.stall_tolerance) / 2

    def watchdog_timeout(self, written: float, turns: int = 1) -> float:
        """Return the watchdog timeout to use: the configured one (`written`), raised if necessary.

        The result is long enough for a tolerated stall. Some devices split the timeout into `turns`
        countdowns, and the stall is covered even if the device resets after the first countdown.
        """
        return max(written, turns * _shortest_watchdog(self.stall_tolerance))


def _shortest_watchdog(tolerance: float) -> float:
    return float(math.ceil(tolerance + LONGEST_FEED_PAUSE_S))


def _session_ttl(dead_man: float, tolerance: float) -> float:
    """Return the session TTL, in whole seconds, that covers `dead_man` and a watchdog timeout."""
    if not tolerance:
        return SESSION_TTL_S
    watchdog = max(_shortest_watchdog(tolerance), USUAL_WATCHDOG_S)
    self_end = (dead_man + watchdog) * (1 + CLOCK_DRIFT) + RESET_S
    return float(math.ceil(self_end / (1 - CLOCK_DRIFT)))


PROFILES: dict[str, Timing] = {
    name: Timing(
        heartbeat_interval=interval,
        heartbeat_misses=misses,
        challenge_timeout=challenge,
        session_ttl=_session_ttl(DEAD_MAN_S + tolerance, tolerance),
        session_renewal=1.0,
        dead_man=DEAD_MAN_S + tolerance,
        profile=name,
        etcd_heartbeat_ms=etcd_heartbeat,
        etcd_election_ms=etcd_election,
        stall_tolerance=tolerance,
    )
    for name, tolerance, interval, misses, challenge, etcd_heartbeat, etcd_election in (
        ("default", 4.0, 0.050, 4, 0.150, 50, 500),
        ("fast-lan", 0.0, 0.020, 4, 0.100, 20, 200),
        ("no-realtime", 4.0, 0.100, 5, 0.300, 100, 1000),
        ("virtual", 30.0, 0.100, 5, 0.300, 100, 1000),
        ("wan", 4.0, 0.500, 6, 1.500, 250, 2500),
    )
}


def _given(value: T | None, default: T) -> T:
    return default if value is None else value


class TimingSpec(Model):
    """A named profile sets every timing; fields that are given override it."""

    profile: ProfileName = live_field(
        "Timing profile that supplies the defaults: default, fast-lan (a quiet LAN with real-time "
        "scheduling), no-realtime (busy or shared machines), virtual (virtual machines and "
        "clouds), wan.",
        default="default",
    )
    stall_tolerance: Annotated[Duration, Field(ge=0, le=120)] | None = live_field(
        "Minimum time before a server is fenced for missing heartbeats alone. The dead-man, "
        "session, watchdog and mirror timeouts are derived from it.",
        default=None,
        example="4s",
        default_text="4s; 30s in profile virtual; 0s in fast-lan, or if another timing is set",
    )
    heartbeat_interval: Annotated[Duration, Field(ge=0.005, le=10)] | None = live_field(
        "Time between two heartbeats on each heartbeat path.",
        default=None,
        example="50ms",
        default_text="from the profile",
    )
    heartbeat_misses: Annotated[int, Field(ge=2, le=100)] | None = live_field(
        "Number of heartbeats that must be missed on all paths before a server is suspected of "
        "having failed.",
        default=None,
        example=4,
        default_text="from the profile",
    )
    challenge_timeout: Annotated[Duration, Field(ge=0.02, le=60)] | None = live_field(
        "Time that a suspected server is given to prove, by writing to the store, that it is "
        "alive.",
        default=None,
        example="150ms",
        default_text="from the profile",
    )
    session_ttl: Annotated[Duration, Field(ge=1, le=600)] | None = live_field(
        "Time after which a server's session in the store expires unless it is renewed. Failures "
        "are normally detected earlier, by heartbeats.",
        default=None,
        key="sessionTTL",
        example="10s",
        default_text="from the profile",
    )
    session_renewal: Annotated[Duration, Field(ge=0.1, le=60)] | None = live_field(
        "Time between two renewals of a server's session (lease) in the store.",
        default=None,
        example="1s",
        default_text="from the profile",
    )
    dead_man: Annotated[Duration, Field(ge=0.5, le=600)] | None = live_field(
        "Dead-man timeout: a server that has lost the store stops acting this long after the last "
        "confirmed renewal of its store session. Each group's `onStoreLoss` determines whether "
        "the group keeps running.",
        default=None,
        example="6s",
        default_text="from the profile",
    )

    @property
    def is_tuned(self) -> bool:
        """Return whether the spec sets any individual timing."""
        detection = self.heartbeat_interval, self.heartbeat_misses, self.challenge_timeout
        deadlines = self.session_ttl, self.session_renewal, self.dead_man
        return any(value is not None for value in (*detection, *deadlines))

    def resolved(self) -> Timing:
        """Return the profile's timings, overridden by the fields that the spec sets."""
        base = PROFILES[self.profile]
        # Tuned specs from before there was a tolerance must keep their meaning and stay valid.
        # None of those has the profile `virtual`.
        is_older = self.is_tuned and self.profile != "virtual"
        tolerance = _given(self.stall_tolerance, 0.0 if is_older else base.stall_tolerance)
        dead_man = _given(self.dead_man, DEAD_MAN_S + tolerance)
        return Timing(
            heartbeat_interval=_given(self.heartbeat_interval, base.heartbeat_interval),
            heartbeat_misses=_given(self.heartbeat_misses, base.heartbeat_misses),
            challenge_timeout=_given(self.challenge_timeout, base.challenge_timeout),
            session_ttl=_given(self.session_ttl, _session_ttl(dead_man, tolerance)),
            session_renewal=_given(self.session_renewal, base.session_renewal),
            dead_man=dead_man,
            profile=base.profile,
            etcd_heartbeat_ms=base.etcd_heartbeat_ms,
            etcd_election_ms=base.etcd_election_ms,
            stall_tolerance=tolerance,
        )


class NetworkSpec(Model):
    """One network that the servers share."""

    name: Name = server_field(
        "Name of the network, used as a key in each Server's `addresses`.", example="private"
    )
    cidr: Cidr = server_field(
        "The network with its prefix length, IPv4 or IPv6.", example="10.77.1.0/24"
    )
    heartbeat: bool = live_field("Whether heartbeats are sent on this network.", default=True)


def _unique_names(networks: tuple[NetworkSpec, ...]) -> tuple[NetworkSpec, ...]:
    seen: set[str] = set()
    for network in networks:
        if network.name in seen:
            raise ValueError(f"network {network.name!r} is listed twice")
        seen.add(network.name)
    return networks


def _even(count: int) -> int:
    if count % 2:
        raise ValueError(
            "the number must be even, because a server has equally many neighbours on each side "
            f"of the ring: use {count - 1} or {count + 1}"
        )
    return count


class RebootLimitSpec(Model):
    """Limits how often monitors and groups may reboot or power off a server."""

    max: int = live_field(
        "Maximum number of final recovery actions, such as reboots, on one server within "
        "`window`. Further final actions are suppressed until `clusterctl clear server/NAME`.",
        default=3,
        ge=1,
        le=100,
    )
    window: Annotated[Duration, Field(ge=60)] = live_field(
        "Time after which a final action no longer counts towards the limit.", default=3600.0
    )


def _target(text: str) -> str:
    with suppress(ValueError):
        if "://" not in text:
            return str(ipaddress.ip_address(text))
        parts = urlsplit(text)
        is_plain = text.isascii() and text.isprintable() and " " not in text and "@" not in text
        if parts.scheme in ("http", "https") and parts.hostname and parts.port != 0 and is_plain:
            return text
    raise ValueError(
        f"{text[:80]!r} is neither an IP address nor a URL such as http://10.77.2.1/, without "
        "user and password"
    )


class PairSpec(Model):
    """Chooses which of two servers wins when they lose contact. It never replaces a proof."""

    targets: tuple[Annotated[str, Field(max_length=2000), AfterValidator(_target)], ...] = (
        live_field(
            "Addresses to ping, and HTTP URLs to request, such as the clients' gateway. A server "
            "that reaches one of them fences before a server that reaches none.",
            default=(),
            max_length=8,
            example=["10.77.2.1", "http://10.77.2.5/"],
            default_text="the server with more groups fences first",
        )
    )
    fence_delay: Annotated[Duration, Field(ge=0.5, le=120)] | None = live_field(
        "Time by which the other server delays its fence, so that only one is powered off.",
        default=None,
        example="5s",
        default_text="twice the power-off time in the last drill, at least 1s",
    )


class ClusterSpec(Model):
    """The settings that apply to the whole cluster."""

    networks: Annotated[tuple[NetworkSpec, ...], AfterValidator(_unique_names)] = server_field(
        "Networks that the servers share.", min_length=1
    )
    heartbeat_paths: tuple[HeartbeatPathSpec, ...] = live_field(
        "Additional heartbeat paths: shared disks and serial lines. They distinguish a server "
        "that has lost its networks from one that is down.",
        default=(),
        max_length=8,
        default_text="networks only",
    )
    heartbeat_neighbours: Annotated[int, Field(ge=2, le=32), AfterValidator(_even)] | None = (
        live_field(
            "For large clusters: while nothing changes, each server exchanges heartbeats with "
            "only this many other servers. The number must be even. A failover then takes a "
            "few heartbeats longer.",
            default=None,
            example=6,
            default_text="all servers",
        )
    )
    timing: TimingSpec = live_field(
        "Intervals and timeouts for heartbeats, challenges, sessions and the dead-man timer.",
        default_factory=TimingSpec,
    )
    pair: PairSpec | None = live_field(
        "For a cluster of two servers: which of them wins a network partition.",
        default=None,
        default_text="the server with more groups",
    )
    reboot_limit: RebootLimitSpec = live_field(
        "Limits how often a server may take a final action, such as a reboot. Resets by fencing, "
        "the dead-man timer or the watchdog are neither counted nor limited.",
        default_factory=RebootLimitSpec,
    )
    store_election: Literal["early", "wait"] = live_field(
        "No effect: etcd elects a new leader after its own election timeout. Accepted for "
        "compatibility with 0.2.0.",
        default="early",
        example="wait",
    )
    startup_barrier: Annotated[Duration, Field(le=3600)] = live_field(
        "At a cold start, the maximum time to wait for all servers to join before groups are "
        "started.",
        default=60.0,
        example="60s",
    )


class Cluster(Document):
    """The cluster itself; exactly one object of this kind."""

    KIND: ClassVar[str] = "Cluster"

    kind: Literal["Cluster"] = live_field("Cluster.", default="Cluster")
    spec: ClusterSpec = server_field("Settings that apply to the whole cluster.")
