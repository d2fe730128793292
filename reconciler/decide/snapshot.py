"""Defines the immutable input of every decision: stored records, heartbeats, local state, time.

Times named `now`, `*_at` and `*_until` are CLOCK_MONOTONIC seconds of this server. Times named
`*_wall` are wall-clock times, used only for display and for periods of hours.
"""

import hashlib
import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Generic, TypeVar

from reconciler.decide.hearing import PeersView
from reconciler.decide.pairing import Pairing
from reconciler.decide.records import (
    Answer,
    Challenge,
    Coordinator,
    Cordon,
    Departure,
    Drill,
    FenceIntent,
    FenceOutcome,
    FenceRecord,
    GroupStatus,
    Hold,
    Identity,
    MirrorRecord,
    MonitorStatus,
    Operation,
    Ownership,
    Phase,
    Promise,
    Record,
    Release,
    Session,
    StoreLife,
    Verdict,
)
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.records.jobs import JobRecord
from reconciler.decide.records.links import LinkReport
from reconciler.decide.records.maintenance import ClusterStop, Pause, Procedure, WayBack
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.decide.records.notices import Delivery, PostedFailure
from reconciler.decide.records.pair import Spare, Vote
from reconciler.decide.records.preparations import Prepared
from reconciler.decide.records.readiness import Inquiry, ServerReadiness
from reconciler.decide.records.roles import RoleChange
from reconciler.decide.records.servers import MemberRestart
from reconciler.decide.records.strays import StrayReport
from reconciler.decide.records.surveys import Surveys
from specs import resource_recovery
from specs.cluster import Cluster, Timing
from specs.group import Group
from specs.listener import Listener
from specs.monitor import Monitor
from specs.notifier import Notifier
from specs.relations import Relations, relations_of
from specs.resource import Attachment, Resource
from specs.rules.proof_rules import Expiry, can_promise, expiry_of, needs_promise
from specs.server import Server
from specs.server_group import ServerGroup

R = TypeVar("R", bound=Record)
_RECOVERY = set(resource_recovery.FIELDS)


@dataclass(frozen=True, slots=True)
class Stored(Generic[R]):
    """A record from the store, with the time at which this server first saw this version of it."""

    record: R
    mod_revision: int
    seen_at: float


@dataclass(frozen=True, slots=True)
class Cloned:
    """The resources of a group that run on every server, by the names that the user gave them.

    `promotable` is the one with roles, or "". `one_primary` means that only the owner promotes it.
    """

    resources: tuple[str, ...]
    promotable: str = ""
    one_primary: bool = False
    elects_among_replicas: bool = False


@dataclass(frozen=True)
class Specs:
    """The spec objects of the latest revision, by name.

    The class has no slots, because each decision caches results in it.
    """

    revision: int
    cluster: Cluster
    servers: Mapping[str, Server] = field(default_factory=dict)
    server_groups: Mapping[str, ServerGroup] = field(default_factory=dict)
    groups: Mapping[str, Group] = field(default_factory=dict)
    resources: Mapping[str, Resource] = field(default_factory=dict)
    monitors: Mapping[str, Monitor] = field(default_factory=dict)
    notifiers: Mapping[str, Notifier] = field(default_factory=dict)
    listeners: Mapping[str, Listener] = field(default_factory=dict)
    pairings: Mapping[str, Pairing] = field(default_factory=dict)
    """The groups with a hybrid disk, and those derived from them; see `mirrors.hybrid`."""
    cloned: Mapping[str, "Cloned"] = field(default_factory=dict)
    """The groups with resources that run on every server; see `roles.derived`."""

    @cached_property
    def timing(self) -> Timing:
        return self.cluster.spec.timing.resolved()

    @cached_property
    def _resources(self) -> Mapping[str, Mapping[str, Resource]]:
        found: dict[str, dict[str, Resource]] = {}
        for name, resource in sorted(self.resources.items()):
            found.setdefault(resource.spec.group, {})[name] = resource
        return found

    @cached_property
    def expiries(self) -> Mapping[str, Expiry]:
        """Maps each group that accepts the proof `expired` to the conditions for that proof."""
        found = (
            (name, expiry_of(group.spec, self.resources_of(name).values()))
            for name, group in self.groups.items()
        )
        return {name: expiry for name, expiry in found if expiry is not Expiry.NEVER}

    @cached_property
    def promises_needed(self) -> frozenset[tuple[str, Expiry]]:
        """The servers that may have to fence themselves for a group, as (server, expiry) pairs."""
        return frozenset(
            (server, expiry)
            for name, expiry in self.expiries.items()
            if needs_promise(self.groups[name].spec, expiry)
            and can_promise(self.cluster.spec, expiry)
            for server in self.servers_of(name)
        )

    def build_indexes(self) -> None:
        """Build the indexes in advance, because that is slow with thousands of groups."""
        _ = self.relations, self._resources, self.health_monitors, self.attachments
        _ = self.promises_needed

    def resources_of(self, group: str) -> Mapping[str, Resource]:
        """Return the group's resources by name, in the order of their names."""
        return self._resources.get(group, {})

    def servers_of(self, group: str) -> tuple[str, ...]:
        """Return the group's servers in order of preference; by default `workers`."""
        if (found := self.groups.get(group)) is None:
            return ()
        if found.spec.servers is not None:
            return tuple(dict.fromkeys(found.spec.servers))
        if found.spec.server_groups is not None:
            known = (self.server_groups.get(name) for name in found.spec.server_groups)
            listed = (s for one in known if one for s in one.spec.servers)
            return tuple(dict.fromkeys(s for s in listed if s not in self.witnesses))
        return self.workers

    @cached_property
    def witnesses(self) -> frozenset[str]:
        """The servers that only vote, in the store and in the majority of heartbeats."""
        return frozenset(name for name, one in self.servers.items() if one.spec.witness)

    @cached_property
    def workers(self) -> tuple[str, ...]:
        """All servers but the witnesses, by name."""
        return tuple(sorted(self.servers.keys() - self.witnesses))

    @cached_property
    def health_monitors(self) -> tuple[Monitor, ...]:
        return tuple(one for _, one in sorted(self.monitors.items()) if one.spec.judges_server)

    @cached_property
    def attachments(self) -> Mapping[str, Mapping[str, Attachment]]:
        """The addresses whose reachability affects placement, by group and resource."""
        found: dict[str, dict[str, Attachment]] = {}
        for name, resource in sorted(self.resources.items()):
            if (attachment := resource.spec.attachment()) is not None:
                found.setdefault(resource.spec.group, {})[name] = attachment
        return found

    @cached_property
    def _networks(self) -> dict[str, str]:
        return {}

    def network_of(self, address: str) -> str:
        """Return the Cluster's most specific network that contains the IP address, or ""."""
        if address not in self._networks:
            plain, declared = ipaddress.ip_address(address), self.cluster.spec.networks
            subnets = ((ipaddress.ip_network(one.cidr), one.name) for one in declared)
            fitting = ((subnet.prefixlen, name) for subnet, name in subnets if plain in subnet)
            self._networks[address] = max(fitting, default=(0, ""))[1]
        return self._networks[address]

    def heartbeat_network(self, attachment: Attachment) -> str:
        """Return the address's network if heartbeats travel on it, else ""."""
        name = self.network_of(attachment.address)
        beats = any(one.name == name and one.heartbeat for one in self.cluster.spec.networks)
        return name if beats else ""

    @cached_property
    def relations(self) -> Relations:
        return relations_of(self.groups)

    @cached_property
    def _digests(self) -> dict[str, str]:
        return {}

    def digest_of(self, group: str) -> str:
        """Return a short digest of the specs of the group and its resources, to detect changes."""
        if group not in self._digests:
            parts = [resource_digest(r) for r in self.resources_of(group).values()]
            parts += filter(None, map(_recovery_of, self.resources_of(group).values()))
            if (own := self.groups.get(group)) is not None:
                parts.append(own.spec.model_dump_json(exclude_defaults=True))
            self._digests[group] = _digest("\n".join(parts))
        return self._digests[group]


def resource_digest(resource: Resource) -> str:
    """Return a short digest of a resource's name and spec.

    Fields with default values are ignored, so that agents of different versions get the same
    digest. So are its recovery settings: a resource that has run must not count as new with others.
    """
    text = resource.spec.model_dump_json(exclude_defaults=True, exclude=_RECOVERY)
    return _digest(f"{resource.metadata.name}\n{resource.spec.type}\n{text}")


def _recovery_of(resource: Resource) -> str:
    spec = resource.spec
    if not (spec.on_start_failure or spec.on_stop_failure or spec.restarts):
        return ""
    return resource.metadata.name + spec.model_dump_json(exclude_defaults=True, include=_RECOVERY)


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:12]


@dataclass(frozen=True, slots=True)
class StoreMember:
    """A voting etcd member: the server that runs it, and when it last answered."""

    server: str
    answered_at: float | None
    is_leader: bool = False
    is_at_server: bool = False  # it was asked at that server's address, not at a shared one
    foreign_since: float | None = None  # since when another store answers in its place
    missing_since: float | None = None  # since when it has missed every poll
    waited_s: float = 0.0  # how long the poll then waited for others; at most its timeout


@dataclass(frozen=True, slots=True)
class LocalGroup:
    """The state of a group on this server.

    `phase` is OFFLINE only after every resource was observed stopped. `failure` is set if the group
    has failed at this epoch, and `spec` is then the digest of the specs that failed.
    `fails_everywhere` means that the group would also fail on every other server.

    `stuck` tells why a resource could not be stopped. `stuck_untried` means that no stuck resource
    ever ran, or that nothing of the group was started since the server booted. `lacks_type`
    means that the stop needs an extension that this agent could not load. `left` lists resources
    that never ran and were skipped when the rest was stopped. `migrated_to` is the server to which
    all running resources were live-migrated.
    """

    group: str
    epoch: int
    phase: Phase
    failure: str = ""
    stuck: str = ""
    spec: str = ""
    stuck_untried: bool = False
    left: tuple[str, ...] = ()
    fails_everywhere: bool = False
    migrated_to: str = ""
    unstartable: str | None = None  # the resource with an `onStartFailure` that made it fail
    stop_actions: tuple[str, ...] = ()  # the final actions that its stuck resources ask for
    came_up: tuple[str, ...] = ()  # once it is offline: the resources that ran at this epoch
    paused: bool = False  # its runner only watches
    lacks_type: bool = False
    unused: bool = False  # this agent has not adopted it, been told to run it, or seen it run


@dataclass(frozen=True, slots=True)
class LocalFence:
    """The result of a fence that this server carried out. `nonce` identifies the fence request."""

    outcome: FenceOutcome
    detail: str
    guid: str | None = None
    duration_ms: float = 0.0


@dataclass(frozen=True, slots=True)
class LocalProbe:
    """The result of an address probe: the MAC of each address that answered, or the `error`."""

    answered: Mapping[str, str] = field(default_factory=dict)
    error: str = ""


@dataclass(frozen=True, slots=True)
class OwnSession:
    """This agent's store session. `valid_until` counts from the sending of the last renewal."""

    incarnation: str
    lease: int
    mod_revision: int
    valid_until: float


@dataclass(frozen=True, slots=True)
class KnownStore:
    """The id, generation and revision of the store that this server last used, saved on disk.

    `released` maps each resource that runs outside the cluster (`GROUP/RESOURCE`) to its server,
    which a restored store may not know.
    """

    store_id: str
    generation: int
    revision: int
    released: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class PastAction:
    """A final action, such as a reboot, that this server applied to itself; saved on disk.

    `key` identifies the group and epoch that caused the action. It is "" if a monitor caused it.
    """

    action: str
    reason: str
    wall: float
    key: str = ""


@dataclass(frozen=True, slots=True)
class PairStanding:
    """What the protocol of the spare vote means for this server's other decisions.

    `keeps` means that it is armed or has the vote, which counts as hearing a majority. `unchecked`
    means that it must not act before it has compared its history with its peer's. `compared` means
    that both were the same, so that a mirror may be copied. `fork` says how they differ.
    """

    keeps: bool = False
    unchecked: bool = False
    compared: bool = True
    fork: str = ""

    @property
    def allows_copies(self) -> bool:
        return self.compared and not self.fork


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The complete input of a decision: stored records, heartbeats, local state and the time.

    `fresh_at` is when the cache last heard from the store. `stood_still_at` is when this server,
    its agent or its heartbeat daemon was last found to have been paused. `absent_since` tells when
    the end of a server's session was seen. Since `complete_since`, this server cannot have missed a
    change (None: it may have).

    All records under run/ are known up to `run_revision` (None: they were all read at once). Single
    ones may be newer, since a failed transaction returns those that it compared.

    `reread_due` means that the store was unreachable for long since its records were read, so they
    may be outdated, and others may have decided since. `unreadable` are keys whose record this
    version cannot read (a newer schema, or damage). Those records are missing in the maps, but must
    not be taken for absent.

    `system_uuid` is the UUID of this machine's firmware, "" without one. `local_power_ons` maps the
    servers that this one has switched on to the time of the preceding fence. `local_prepared` are
    the groups of other servers that this one has prepared for. `handed_over` maps each asynchronous
    mirror whose last writes this agent saw reach the other side to the epoch at which that
    happened. `departing` means that this server is taking a final action on itself.

    `suspected_at` and `deaf_at` tell since when this server has missed a peer's heartbeats, and
    since when a peer has reported that it hears no majority. `majority_heard_at` is when a majority
    last heard this server. `read_off_at` is when a server's own fence device last read *off*.
    """

    now: float
    wall: float
    me: str
    boot_id: str
    specs: Specs
    peers: PeersView
    own_session: OwnSession | None = None
    fresh_at: float = float("-inf")
    proof_at: float = float("-inf")
    stood_still_at: float = float("-inf")
    revision: int = 0
    run_revision: int | None = None
    reread_due: bool = False
    has_read_status: bool = True  # if False, the tables from status/ are unknown, not empty
    sessions: Mapping[str, Stored[Session]] = field(default_factory=dict)
    absent_since: Mapping[str, float] = field(default_factory=dict)
    complete_since: float | None = None
    coordinator: Stored[Coordinator] | None = None
    ownerships: Mapping[str, Stored[Ownership]] = field(default_factory=dict)
    releases: Mapping[str, Stored[Release]] = field(default_factory=dict)
    fence_slot: Stored[FenceIntent] | None = None
    fences: Mapping[str, Stored[FenceRecord]] = field(default_factory=dict)
    challenges: Mapping[str, Stored[Challenge]] = field(default_factory=dict)
    answers: Mapping[str, Stored[Answer]] = field(default_factory=dict)
    operations: Mapping[str, Stored[Operation]] = field(default_factory=dict)
    preparations: Mapping[str, Stored[Prepared]] = field(default_factory=dict)
    surveys: Mapping[str, Stored[Surveys]] = field(default_factory=dict)
    departures: Mapping[str, Stored[Departure]] = field(default_factory=dict)
    verdicts: Mapping[str, Stored[Verdict]] = field(default_factory=dict)
    group_status: Mapping[tuple[str, str], GroupStatus] = field(default_factory=dict)
    monitor_status: Mapping[tuple[str, str], MonitorStatus] = field(default_factory=dict)
    store_members: tuple[StoreMember, ...] = ()
    local_groups: Mapping[str, LocalGroup] = field(default_factory=dict)
    dropped_epochs: Mapping[str, int] = field(default_factory=dict)
    handed_over: Mapping[str, int] = field(default_factory=dict)
    local_fences: Mapping[str, LocalFence] = field(default_factory=dict)
    local_probes: Mapping[str, LocalProbe] = field(default_factory=dict)
    local_power_ons: Mapping[str, float] = field(default_factory=dict)
    local_prepared: frozenset[str] = frozenset()
    unreadable: frozenset[str] = frozenset()
    store_id: str = ""
    known_store: KnownStore | None = None
    store_life: Stored[StoreLife] | None = None
    spare: Stored[Spare] | None = None
    member_restart: Stored[MemberRestart] | None = None
    pair: Mapping[str, Stored[Vote]] = field(default_factory=dict)
    pair_standing: PairStanding = PairStanding()
    cordons: Mapping[str, Stored[Cordon]] = field(default_factory=dict)
    holds: Mapping[str, Stored[Hold]] = field(default_factory=dict)
    promises: Mapping[str, Stored[Promise]] = field(default_factory=dict)
    pauses: Mapping[str, Stored[Pause]] = field(default_factory=dict)
    returns: Mapping[str, Stored[WayBack]] = field(default_factory=dict)
    procedures: Mapping[str, Stored[Procedure]] = field(default_factory=dict)
    stops: Mapping[str, Stored[ClusterStop]] = field(default_factory=dict)
    jobs: Mapping[str, Stored[JobRecord]] = field(default_factory=dict)
    identities: Mapping[str, Stored[Identity]] = field(default_factory=dict)
    drills: Mapping[str, Stored[Drill]] = field(default_factory=dict)
    mirrors: Mapping[str, Stored[MirrorRecord]] = field(default_factory=dict)
    notices: Mapping[str, Stored[Delivery]] = field(default_factory=dict)
    posts: Mapping[str, Stored[PostedFailure]] = field(default_factory=dict)
    inquiries: Mapping[str, Stored[Inquiry]] = field(default_factory=dict)
    attributes: Mapping[str, Stored[Attributes]] = field(default_factory=dict)
    changes: Mapping[str, Stored[RoleChange]] = field(default_factory=dict)
    mirror_status: Mapping[tuple[str, str], MirrorStatus] = field(default_factory=dict)
    awaits_disks: bool = False  # False in forecasts, where no report on a new mirror will arrive
    readiness: Mapping[str, ServerReadiness] = field(default_factory=dict)
    links: Mapping[str, LinkReport] = field(default_factory=dict)
    strays: Mapping[str, StrayReport] = field(default_factory=dict)
    machine_actions: tuple[PastAction, ...] = ()
    departing: bool = False
    system_uuid: str = ""
    suspected_at: Mapping[str, float] = field(default_factory=dict)
    deaf_at: Mapping[str, float] = field(default_factory=dict)
    majority_heard_at: float | None = None
    read_off_at: Mapping[str, float] = field(default_factory=dict)
    hardware_watchdog: bool | None = None  # it runs on while this machine is stalled
    virtual_watchdog: bool | None = None  # a hypervisor can pause it with this machine
    watchdog_turns: int = 1  # how often it may count down before it resets
    memo: dict[object, Any] | None = field(default=None, init=False, compare=False, repr=False)
