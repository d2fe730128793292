"""Defines the results of a decision: conditional writes, side effects and desired group states."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from reconciler.decide.device_identity import Known
from reconciler.decide.records import Cause, FenceIntent, Record


@dataclass(frozen=True, slots=True)
class Reason:
    """Explains an action. The reason is emitted as the event `name` after the action is taken."""

    name: str
    fields: tuple[tuple[str, Any], ...] = ()

    @staticmethod
    def of(name: str, **fields: Any) -> "Reason":
        return Reason(name, tuple(sorted(fields.items())))


@dataclass(frozen=True, slots=True)
class Advice:
    """A message for the operator, with the command to run next."""

    text: str
    next_command: str

    def __str__(self) -> str:
        return f"{self.text}: {self.next_command}"


@dataclass(frozen=True, slots=True)
class Write:
    """A conditional write: store `record`, or delete the key if it is None.

    It applies only if the key's revision is still `expected` (0 = does not exist). `depends` are
    further (key, mod_revision) pairs that the decision was based on.
    """

    key: str
    record: Record | None
    expected: int
    reason: Reason | None = None
    depends: tuple[tuple[str, int], ...] = ()


@dataclass(frozen=True, slots=True)
class ExecuteFence:
    """An order to carry out the stored fence request `intent`.

    The agent powers the server off, verifies the fence device's report, and probes the addresses of
    the server's groups. `known` has the facts that tell whether a fence device belongs to that
    server.
    """

    intent: FenceIntent
    mod_revision: int
    valid_until: float
    probe_addresses: tuple[str, ...]
    known: Known = field(default=Known(), compare=False)


@dataclass(frozen=True, slots=True)
class PrepareFence:
    """An order to connect to a server's fence device before a fence is needed.

    If `look_again_s` is set, the agent also polls the power state at that interval.
    """

    server: str
    known: Known = field(default=Known(), compare=False)
    look_again_s: float = field(default=0.0, repr=False)


@dataclass(frozen=True, slots=True)
class PowerOn:
    """An order to power a server on after the fence identified by `FenceRecord.at_wall`."""

    server: str
    fenced_wall: float = 0.0


@dataclass(frozen=True, slots=True)
class ProbeAddresses:
    """An order to probe whether any host on the network still answers for these IP addresses."""

    operation: str
    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class AskMembers:
    """An order to find out which voting etcd members currently respond."""


@dataclass(frozen=True, slots=True)
class MoveStoreLeader:
    """An order to transfer the etcd leadership to the given server's member."""

    server: str


@dataclass(frozen=True, slots=True)
class StretchDeadline:
    """An order to extend the dead-man timer while the agent is stopped for maintenance.

    The new deadline is a monotonic time; 0 cancels the extension. `hold` identifies the `agent
    hold` request. Repeating the same request does not change the deadline that it first set.
    """

    hold: str
    until: float


@dataclass(frozen=True, slots=True)
class ResetSelf:
    """An order to reset this machine, because a group could not be stopped.

    `tell_first` means that it is safe to delay the reset briefly, so that its event can reach
    the store. With `power_off`, the machine is powered off instead, if that works.
    """

    reason: str
    tell_first: bool = False
    power_off: bool = False


@dataclass(frozen=True, slots=True)
class ActOnMachine:
    """An order to apply a final recovery action, such as a reboot, to this server.

    The action is taken once for each `key`. It is not taken if `obstacle` gives a reason against
    it. `group` is the group that requests it.
    """

    action: str
    reason: str
    key: str
    obstacle: str = ""
    group: str = ""


@dataclass(frozen=True, slots=True)
class ForgetMachineActions:
    """An order to stop counting this server's past final actions, up to the given time.

    It is issued after an operator has cleared the count.
    """

    through_wall: float


Effect = (
    ExecuteFence
    | PrepareFence
    | PowerOn
    | ProbeAddresses
    | AskMembers
    | MoveStoreLeader
    | StretchDeadline
    | ResetSelf
    | ActOnMachine
    | ForgetMachineActions
)


class Want(StrEnum):
    """The desired state of a group on a server: run, stop and release, or stop only."""

    RUN = "run"
    RELEASE = "release"
    STOP = "stop"


@dataclass(frozen=True, slots=True)
class LocalWant:
    """The desired state of one group on this server, at `epoch`.

    STOP applies to `epoch` and to all earlier epochs. `proven` holds the spec digests of resources
    that have started successfully before. `partial` tells whether the group may run although such a
    resource fails to start; see `Ownership`.

    `cleared` is the id of the group's last `clear` operation; a new id triggers an immediate retry.
    `migrate_to` is the target server of a live migration, or "" if the group has to stop first.
    """

    want: Want
    epoch: int
    cause: Cause
    stopped_resources: tuple[str, ...] = ()
    proven: frozenset[str] | None = None
    partial: bool = False
    cleared: str = ""
    migrate_to: str = ""
    paused: bool = False  # with RUN: leave everything as it is
    adopts: bool = False  # with RUN: take over what runs, and start nothing
    lets_go: bool = False  # with RELEASE or STOP: leave it running, outside the cluster's control


@dataclass(frozen=True, slots=True)
class Decision:
    """The result of one decision: the writes to the store and the side effects to carry out.

    All `writes` are stored in one transaction, which also checks that the coordinator key is
    unchanged. With `take_coordinator`, that transaction makes this server the coordinator. Each of
    the `own_writes` gets a separate transaction.

    The `after_commit` effects run only after `writes` are stored. `prepare` maps each group that
    may soon move to this server to the reason; see `ownership.preparation`.
    """

    writes: tuple[Write, ...] = ()
    take_coordinator: bool = False
    own_writes: tuple[Write, ...] = ()
    effects: tuple[Effect, ...] = ()
    after_commit: tuple[Effect, ...] = ()
    local: Mapping[str, LocalWant] = field(default_factory=dict)
    prepare: Mapping[str, str] = field(default_factory=dict)
    reasons: tuple[Reason, ...] = ()
    wake_at: float | None = None
