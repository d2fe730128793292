"""Defines the records of groups: ownership, release, and the coordinator's verdict."""

import json
from collections.abc import Mapping
from enum import StrEnum
from typing import Any

from pydantic import field_validator, model_validator

from reconciler.decide.records.base import Record
from reconciler.decide.records.causes import CausedRecord, is_drained, is_hint

OUTSIDE = "-outside"
"""Follows the schema number in the stored record of a group that may run outside the cluster.

Agents before 0.3.0 would ignore `adopting` and `left_on`, and start the group a second time. They
cannot read such a record, so they neither start nor stop its group, and go on with all others.
"""


class Wanted(StrEnum):
    ONLINE = "online"
    OFFLINE = "offline"


class Proof(StrEnum):
    """The kind of proof that the previous owner has stopped (docs/internals/safety-argument.md)."""

    NEVER_OWNED = "never-owned"
    RELEASED = "released"
    FENCED = "fenced"
    EXPIRED = "expired"
    CONFIRMED = "confirmed"
    NONE = "none"


class Candidate(Record):
    """A server that was considered for a group, and the reason why it was or was not chosen."""

    server: str
    eligible: bool
    reason: str


class Withheld(Record):
    """A resource that may be partly active on `server`, so no other server may start it.

    This applies only during the recorded boot of that server. `spec` is the digest of the
    resource's spec at that time, which older coordinators require. `also_stopped` means that an
    operator has stopped the resource, so it stays stopped when it is no longer withheld.
    """

    resource: str
    spec: str
    server: str
    boot_id: str
    also_stopped: bool | None = None


class Ownership(CausedRecord):
    """Says which server may run a group, and at which epoch (run/groups/<group>).

    No other record gives that right. `owner` is None if no server may run the group. `boot_id` and
    `incarnation` are the owner's session at the time of the grant. `releasing` asks the owner to
    stop and release the group (a move or a stop). An epoch is never used twice. `candidates` and
    `decided_by` tell how the owner was chosen. `dead_man_s` and `watchdog_s` are the owner's
    deadlines that the proof `expired` relies on; if they are zero, that proof never applies.
    `follows` is the group that this one was derived from (`mirrors.hybrid`, `roles.derived`).
    `started_after` has the epochs, at the time of the grant, of the groups that it stops with.

    `migrates_to` names the next server while the group is releasing, if it can go there without
    being stopped. `migrated` means that the group arrived by live migration: the owner resumes what
    was copied to it.

    `proven` maps each resource that has come up once to the digest of its spec then. A name without
    a digest, such as a deleted resource's, counts as new. None means that an older coordinator
    granted the group, so nothing is known. `partial` means that every server failed to start the
    whole group, so the owner runs what it can. `resets` are wall-clock times within the last hour
    at which the group caused a server reset because it could not be stopped. `asked_wall` is when
    an operator was asked whether the group may fail over (0: not asked).

    `adopting` means that the group ran before the grant, and that its owner has not taken all of it
    over yet. `left_on` is the server on which the group is, or is about to be, left running outside
    the cluster's control. See `ownership.adoption`.
    """

    group: str
    epoch: int
    owner: str | None = None
    follows: str = ""
    boot_id: str = ""
    incarnation: str = ""
    wanted: Wanted = Wanted.ONLINE
    releasing: bool = False
    stopped_resources: tuple[str, ...] = ()
    on_store_loss: str = "keep"
    dead_man_s: float = 0.0
    watchdog_s: float = 0.0
    proof: Proof = Proof.NEVER_OWNED
    operation: str = ""
    previous_owner: str | None = None
    since_wall: float = 0.0
    candidates: tuple[Candidate, ...] = ()
    decided_by: str = ""
    proven: dict[str, str] | None = None
    partial: bool = False
    withheld: tuple[Withheld, ...] = ()
    resets: tuple[float, ...] = ()
    migrates_to: str = ""
    migrated: bool = False
    asked_wall: float = 0.0
    started_after: dict[str, int] | None = None
    is_forced: bool | None = None  # an admin chose the owner, and accepted the loss of commits
    adopting: bool | None = None
    left_on: str | None = None
    lost_elections: dict[str, int] | None = None  # by server; see `ownership.lost_elections`

    @field_validator("schema_number", mode="before")
    @classmethod
    def _accept_outside(cls, value: Any) -> Any:
        return value.removesuffix(OUTSIDE) if isinstance(value, str) else value

    def to_bytes(self) -> bytes:
        if not (self.adopting or self.left_on):
            return super().to_bytes()
        fields = json.loads(super().to_bytes()) | {"schema": f"{self.schema_number}{OUTSIDE}"}
        return json.dumps(fields, separators=(",", ":")).encode()


class Release(CausedRecord):
    """Confirms that the owner has stopped a group completely (run/releases/<group>).

    The owner never runs the group at this epoch again. If the group failed, `spec` is the digest of
    the specs that it failed with, and `everywhere` means that it would fail in the same way on
    every server. `left` lists resources that never ran and cannot be stopped, so they may be partly
    active on the owner. `idle_since` names the machines with quick migration that did not run at
    this epoch, each with the first epoch whose saved state may still be resumed.
    """

    group: str
    epoch: int
    server: str
    boot_id: str
    spec: str = ""
    left: tuple[str, ...] = ()
    everywhere: bool = False
    resource: str | None = None  # it could not start, and has an `onStartFailure`
    idle_since: dict[str, int] | None = None


class MirrorRecord(Record):
    """Names the servers that have all acknowledged writes of a mirrored disk.

    The record is stored at run/mirrors/<resource>, and includes the generation of the data. No
    other server may become primary.

    The group's owner writes the record, on condition that it still owns the group. The coordinator
    writes it when an operator discards the data of some servers. Those servers stay in `given_up`
    until both sides are in sync.

    `disks` (the path on each side), `engine` and `volumes` (name and size) identify the mirror.
    `async_group` is the group of an asynchronous mirror. Versions up to 0.2.0 do not write these
    fields.
    """

    resource: str
    servers: tuple[str, ...]
    generation: str
    epoch: int
    at_wall: float = 0.0
    forced_by: str = ""
    forced_why: str = ""
    forced_wall: float | None = None
    given_up: tuple[str, ...] = ()
    engine: str | None = None
    disks: dict[str, str] | None = None
    volumes: tuple[tuple[str, int], ...] | None = None
    async_group: str | None = None


class Phase(StrEnum):
    """The state of a group as shown to users.

    RECOVERING is never stored: it means that the owner is suspected, and the cluster is about to
    verify or fence it.
    """

    ONLINE = "online"
    OFFLINE = "offline"
    STARTING = "starting"
    STOPPING = "stopping"
    RECOVERING = "recovering"
    FAILED = "failed"
    BLOCKED = "blocked"


class Verdict(Record):
    """The coordinator's explanation of a group's abnormal state (run/verdicts/<group>).

    `next_try_wall` is when the group is tried again automatically (0: not planned). `stranded`
    means that its server is drained, and no other one can run it. `is_hint` means that
    `next_command` is optional, and the group may recover without it. `waits_since_wall` is when the
    group began to wait for other groups (0: it does not). `cut_off` tells why clients cannot reach
    one of its addresses.
    """

    group: str
    phase: Phase
    reasons: tuple[str, ...] = ()
    candidates: tuple[Candidate, ...] = ()
    next_command: str = ""
    failures: tuple["Failure", ...] = ()
    next_try_wall: float = 0.0
    stranded: bool = False
    is_hint: bool = False
    lost_election: int | None = None  # the epoch that ended so; see `ownership.lost_elections`
    waits_since_wall: float = 0.0
    cut_off: str = ""

    @model_validator(mode="before")
    @classmethod
    def _understand_texts(cls, data: Any) -> Any:
        """Derive the fields that older coordinators do not write from the record's messages."""
        if not isinstance(data, Mapping):
            return data
        stranded, hint = is_drained(data.get("reasons")), is_hint(data.get("next_command"))
        return {"stranded": stranded, "is_hint": hint, **data}


class FailureKind(StrEnum):
    """The kind of failure that ended a group's run on a server.

    FAILED: the group failed, and its owner released it. STUCK: the owner could not stop the group.
    LOST: the owner was fenced or rebooted soon after it got the group.
    """

    FAILED = "failed"
    STUCK = "stuck"
    LOST = "lost"


class Failure(Record):
    """One failed run of a group on a server.

    Recent ones count towards `maxFailures`. `spec` is the digest of the specs that failed, `ran_s`
    the time from the grant to the failure. `everywhere` means that no other server could have run
    it either. `while_starting` says whether a lost server was still starting the group; None means
    unknown.
    """

    server: str
    epoch: int
    reason: str
    at_wall: float = 0.0
    kind: FailureKind = FailureKind.FAILED
    spec: str = ""
    ran_s: float = 0.0
    everywhere: bool = False
    while_starting: bool | None = None
    resource: str | None = None  # see `Release`
