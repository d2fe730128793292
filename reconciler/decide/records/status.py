"""Defines the status records that servers publish, and events. They are never used as proof."""

from enum import StrEnum
from typing import Any

from pydantic import Field

from reconciler.decide.records.base import Record
from reconciler.decide.records.groups import Phase
from reconciler.decide.records.member_facts import MemberFacts
from reconciler.decide.records.storage_facts import StorageFacts


class ResourceStatus(Record):
    name: str
    type: str
    state: str
    reason: str = ""
    since_wall: float = 0.0
    start_ms: float | None = None
    stop_ms: float | None = None
    restarts: int = 0
    repairs: int = 0
    role: str | None = None  # an `InstanceRole`, for the instance of a promotable resource
    has_followed: bool | None = None  # it has streamed from a primary since its start


class Retry(Record):
    """A resource that cannot start while the rest of its group runs, and when it is retried."""

    resource: str
    reason: str
    tries: int = 1
    next_wall: float = 0.0


class FailoverReport(Record):
    """Describes the failover that moved a group to its current owner.

    If the previous owner was lost, `seconds` is the time from its last heartbeat until the group
    was online again.
    """

    previous_owner: str
    epoch: int
    proof: str
    reason: str = ""
    seconds: float | None = None
    at_wall: float = 0.0


class GroupStatus(Record):
    """The state of a group as its owner observes it (status/<server>/groups/<group>).

    It is never used as proof that the group has stopped. `proven` maps each resource that came up
    at this epoch to the digest of its spec. `stuck` tells why a resource cannot be stopped; "" if
    none is stuck. `stray_hold` tells why a start waits for an operator to rule out a stray
    instance. `outdated` means that a derived group runs with an older spec until its turn comes.
    `settling` means that it has only just started, so a program with a wrong spec may still exit.
    """

    group: str
    server: str
    epoch: int
    phase: Phase
    reasons: tuple[str, ...] = ()
    resources: tuple[ResourceStatus, ...] = ()
    revision: int = 0
    since_wall: float = 0.0
    start_ms: float | None = None
    stop_ms: float | None = None
    retries: tuple[Retry, ...] = ()
    proven: dict[str, str] = Field(default_factory=dict)
    stuck: str = ""
    stray_hold: str | None = None
    failover: FailoverReport | None = None
    outdated: bool | None = None
    settling: bool | None = None


class FencingTest(Record):
    """The result of a test of a server's fence device, made by the reporting server."""

    server: str
    level: int
    ok: bool
    detail: str
    guid: str | None = None
    at_wall: float = 0.0
    duration_ms: float = 0.0


class ServerStatus(Record):
    """The status that a server reports about itself (status/<server>/server)."""

    server: str
    boot_id: str
    incarnation: str
    revision: int = 0
    version: str = ""
    heartbeats: dict[str, dict[str, str]] = Field(default_factory=dict)
    fencing: tuple[FencingTest, ...] = ()
    warnings: tuple[str, ...] = ()
    store: str = "unknown"
    store_id: str = ""
    store_generation: int = 0
    cluster_keys: tuple[str, ...] = ()
    files_keys: tuple[str, ...] = ()
    watchdog_s: float = 0.0
    specs_refusal: str | None = None  # why its agent has no specs, and so no session
    witness: bool = False  # for views that do not parse the specs
    old_pulse: bool = False  # started by a version before 0.3.0, and outlived its agent
    final_actions: tuple["FinalActionTaken", ...] = ()
    at_wall: float = 0.0


class ServerFacts(Record):
    """A server's measurements for `clusterctl doctor` and `apply` (status/<server>/facts).

    `fsync_ms` and `store_ms` are the slowest of a few tries. `boot_s` is the time from power-on to
    the agent's first start. `interfaces` maps a network to the interface with this server's
    address. `clock_offsets` tells by how many seconds another server's clock is ahead.
    `certificates` maps a certificate's name to its expiry time. `watchdog_least_s` is the shortest
    timeout that its watchdog supports, 0 if that is not known. `nvme_host` is its NVMe host id, by
    which a namespace tells writers apart. `hypervisor` is the vendor of a virtual machine.
    """

    server: str
    boot_id: str
    at_wall: float = 0.0
    fsync_ms: float | None = None
    store_ms: float | None = None
    boot_s: float | None = None
    interfaces: dict[str, str] = Field(default_factory=dict)
    clock_offsets: dict[str, float] = Field(default_factory=dict)
    realtime: bool | None = None
    certificates: dict[str, float] = Field(default_factory=dict)
    storage: StorageFacts | None = None
    store_member: MemberFacts | None = None
    watchdog_least_s: float = 0.0
    watchdog_turns: int = 1  # how often it may count down before it resets
    nvme_host: str = ""
    hypervisor: str = ""


class FinalActionTaken(Record):
    """A past final recovery action, such as a reboot, that counts towards `rebootLimit`."""

    action: str
    reason: str = ""
    at_wall: float = 0.0


class MonitorState(StrEnum):
    """The state of a monitor on one server.

    OFFLINE: it does not probe now, because its target is not online here. PARKED: its recovery has
    done everything it may, and the probe still fails.
    """

    HEALTHY = "healthy"
    SUSPECT = "suspect"
    FAULTY = "faulty"
    PARKED = "parked"
    OFFLINE = "offline"
    UNKNOWN = "unknown"


class MonitorStatus(Record):
    """A monitor's state and recovery counters on a server (status/<server>/monitors/<name>).

    `failures` and `healthy` count probes in a row. `spec` is a digest of the monitor's spec: the
    counters are reset when the spec changes. `waiting` tells why the next step of the recovery is
    not taken now. `final_wall` is when the final action was last taken. `output` is the end of the
    last probe's output. `recovering` is the step in progress, and `recovering_groups` are the
    groups that it affects: operations on these groups wait until the step has finished. `warning`
    means that the last probe passed with a warning. `result` is the probe's result code, for
    monitor types that have such codes.
    """

    monitor: str
    server: str
    type: str = ""
    target: str = ""
    state: MonitorState = MonitorState.UNKNOWN
    warning: bool = False
    result: str = ""
    reason: str = ""
    output: str = ""
    waiting: str = ""
    failures: int = 0
    healthy: int = 0
    scripts: int = 0
    restarts: int = 0
    failovers: int = 0
    parked: bool = False
    spec: str = ""
    revision: int = 0
    since_wall: float = 0.0
    probed_wall: float = 0.0
    took_ms: float | None = None
    last_step: str = ""
    last_step_wall: float | None = None
    final_wall: float | None = None
    recovering: str = ""
    recovering_groups: tuple[str, ...] = ()


class EventRecord(Record):
    """One event, as stored at events/<ulid> and as a line in the server's local event file."""

    id: str
    name: str
    server: str
    at_wall: float
    fields: dict[str, Any] = Field(default_factory=dict)
