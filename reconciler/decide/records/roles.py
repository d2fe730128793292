"""Defines the roles of instances, and the record that orders their changes."""

from enum import StrEnum

from pydantic import Field

from reconciler.decide.records.base import Record


class InstanceRole(StrEnum):
    """What the monitor of a promotable resource last reported on one server."""

    PRIMARY = "primary"
    REPLICA = "replica"
    STOPPED = "stopped"
    FAILED_PRIMARY = "failed-primary"
    FAILED = "failed"
    UNKNOWN = "unknown"

    @property
    def is_primary(self) -> bool:
        return self in (InstanceRole.PRIMARY, InstanceRole.FAILED_PRIMARY)

    @property
    def is_running(self) -> bool:
        return self in (InstanceRole.PRIMARY, InstanceRole.REPLICA)


class Stage(StrEnum):
    """What the instances do for a step: report their role, or run a notification."""

    ROLL_CALL = "roll-call"
    PRE = "pre"
    POST = "post"


class Intent(Record):
    """The servers that a whole change demotes, stops, starts and promotes, in that order."""

    demote: tuple[str, ...] = ()
    stop: tuple[str, ...] = ()
    start: tuple[str, ...] = ()
    promote: tuple[str, ...] = ()


class RoleChange(Record):
    """The current or last change of a group's instances (run/changes/<group>).

    It only orders notifications, and gives no right to promote. `actor` is the server that carries
    out the step `operation`, in the session `incarnation`; "" between steps. `number` grows with
    every stage. Each server in `asked` adds its role to `answers`. `roles` are the answers to the
    roll call at the start of the change. `finished` lists the operations of `intent` that are done.
    `late` maps each server that did not answer in time to the epoch of its instance. `primary` is
    the server that the instances still take for the primary, because no demotion was announced.
    `promoting` is the server that last began to promote a replica, until a promotion is complete
    with its notifications. It stays set after a failed promotion. `restarted` lists the servers
    in `answers` whose instance has not followed a primary since its start, if the agent elects.
    """

    group: str
    number: int = 0
    actor: str = ""
    incarnation: str = ""
    operation: str = ""
    stage: Stage = Stage.ROLL_CALL
    intent: Intent = Field(default_factory=Intent)
    roles: dict[str, InstanceRole] = Field(default_factory=dict)
    asked: tuple[str, ...] = ()
    answers: dict[str, InstanceRole] = Field(default_factory=dict)
    finished: tuple[str, ...] = ()
    late: dict[str, int] = Field(default_factory=dict)
    primary: str = ""
    promoting: str = ""
    restarted: tuple[str, ...] = ()
