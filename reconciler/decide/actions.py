"""Defines the results of a decision: conditional writes, side effects and desired group states."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from reconciler.decide.device_identity import Known
from reconciler.decide.records import Cause, FenceIntent, Record


@dataclass(frozen=True, slots=True)
class Reason:
    """The explanation of one step. It is emitted as the event `name` after the step is taken."""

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
    """Power off the intent's victim, verify the device's report, and probe the victim's addresses.

    `known` tells whether a device belongs to the victim.
    """

    intent: FenceIntent
    mod_revision: int
    valid_until: float
    probe_addresses: tuple[str, ...]
    known: Known = field(default=Known(), compare=False)


@dataclass(frozen=True, slots=True)
class PrepareFence:
    """Open the session to this server's fence device in advance.

    With `look_again_s`, also poll the power state at that interval.
    """

    server: str
    known: Known = field(default=Known(), compare=False)
    look_again_s: float = field(default=0.0, repr=False)


@dataclass(frozen=True, slots=True)
class PowerOn:
    """Power a server on again after the fence identified by `FenceRecord.at_wall`."""

    server: str
    fenced_wall: float = 0.0


@dataclass(frozen=True, slots=True)
class ProbeAddresses:
    """Probe whether any host on the network still answers for these addresses."""

    operation: str
    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class AskMembers:
    """Find out which voting members of the store answer right now."""


@dataclass(frozen=True, slots=True)
class MoveStoreLeader:
    """Transfer the etcd leadership to this server's member."""

    server: str


@dataclass(frozen=True, slots=True)
class StretchDeadline:
    """Extend the dead-man deadline to this monotonic time; 0 ends the extension.

    `hold` identifies the request. Sending it again does not move its first deadline.
    """

    hold: str
    until: float


@dataclass(frozen=True, slots=True)
class ResetSelf:
    """Reset this machine, because a stop failed.

    `tell_first` means that it is safe to wait briefly until the reason is stored.
    """

    reason: str
    tell_first: bool = False


@dataclass(frozen=True, slots=True)
class ActOnMachine:
    """Take a final action on this server, once for each `key`, unless there is an `obstacle`."""

    action: str
    reason: str
    key: str
    obstacle: str = ""


@dataclass(frozen=True, slots=True)
class ForgetMachineActions:
    """Discard this server's final actions up to this time; an operator cleared their count."""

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

    STOP applies to every epoch up to that one. `proven` are digests of resources that have started
    successfully before. `partial` tells whether the rest may run without one of them; see
    `Ownership`. `cleared` is the last `clear` of the group: a new one triggers a retry at once.
    `migrate_to` is the target of a live migration; "" if the group has to stop first.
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


@dataclass(frozen=True, slots=True)
class Decision:
    """Everything that one decision asks for.

    `writes` go into one transaction that also compares the coordinator key, and `own_writes` each
    into one of their own. `take_coordinator` puts that key in the same transaction. `after_commit`
    effects happen only once `writes` are stored. `prepare` maps the groups that may come here next
    to the reason (`ownership.preparation`).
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
