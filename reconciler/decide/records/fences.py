"""Records fences: the one in progress, and the last result for each server."""

from enum import StrEnum

from pydantic import BaseModel, ConfigDict, Field

from reconciler.decide.records.base import Record


class FenceReason(StrEnum):
    """Why a server is fenced.

    Agents of every version compare these texts, so they are codes and must not be reworded.
    `clusterctl.views.liveness` has the messages for people.
    """

    SILENT = "silent and unanswered"
    DEAF = "heard, but it hears no majority, and has not answered"
    DESERTED = "heard, but its session has ended, and what it owns must not run so"
    ASKED = "asked by an operator"
    DRILL = "drilled, as an operator asked"


class FenceIntent(Record):
    """run/fence-slot: the one fence in progress.

    `covers` are the victim's boot ids that a confirmed power-off ends. Only the named incarnation
    of the executor may act on the intent, because a restarted agent does not know when it was
    stored. Everybody counts `valid_for_s` on its own monotonic clock, from seeing the intent; the
    executor counts from `counts_from`, which it read on its own clock before it wrote or claimed
    the intent (None: not claimed yet).

    `executor_boot` is the boot in which that incarnation runs. `ends_with_session` means that it
    sends nothing once its session is gone. `reason` is a `FenceReason`, or that of a newer agent.
    """

    victim: str
    covers: tuple[str, ...]
    executor: str
    executor_incarnation: str
    executor_boot: str = ""
    level: int
    attempt: int
    valid_for_s: float
    requested_by: str
    reason: str
    counts_from: float | None = None
    ends_with_session: bool = False
    created_wall: float = 0.0
    # The slot is closed, never deleted: a late attempt to write an old intent must find a changed
    # key, not an absent one.
    closed: bool = False


class FenceOutcome(StrEnum):
    CONFIRMED_OFF = "confirmed-off"
    CONFIRMED_BY_PERSON = "confirmed-by-person"
    FAILED = "failed"
    CONTRADICTED = "contradicted"


class FenceRecord(Record):
    """run/fences/<server>: the last result.

    If confirmed, it is a proof for the boots it `covers` only. `earlier` are boots that earlier
    fences proved off: a later failure takes no proof away.
    """

    server: str
    covers: tuple[str, ...]
    outcome: FenceOutcome
    executor: str
    level: int = 0
    attempt: int = 1
    detail: str = ""
    guid: str | None = None
    at_wall: float = 0.0
    duration_ms: float = 0.0
    power_on_due: bool = False
    power_on_tries: int = 0
    earlier: dict[str, FenceOutcome] = Field(default_factory=dict)

    @property
    def proves_off(self) -> bool:
        """Return whether the last attempt succeeded. For a certain boot, ask `proof_for`."""
        return self.outcome in (FenceOutcome.CONFIRMED_OFF, FenceOutcome.CONFIRMED_BY_PERSON)

    def proof_for(self, boot_id: str) -> FenceOutcome | None:
        """Return what proves that this boot has ended; None if nothing does."""
        if self.proves_off and boot_id in self.covers:
            return self.outcome
        return self.earlier.get(boot_id)


class KnownDevice(BaseModel):
    """What was learned about a fence device while its machine was running.

    Without `guid` it must not be used. `outlets` is what its settings switch (`FenceType.outlets`).
    `drilled` means that its GUID is not the machine's, but it power-cycled the server in a drill.
    `read_off` means that it reported *off* while the machine ran, so it is not trusted.
    `belongs_to` is the server whose GUID it reported instead.
    """

    model_config = ConfigDict(frozen=True, extra="ignore")

    outlets: str
    guid: str
    found_by: str = ""
    at_wall: float = 0.0
    drilled: bool = False
    read_off: bool = False
    belongs_to: str = ""

    @property
    def is_own(self) -> bool:
        """Return whether the device surely belongs to this machine."""
        return not self.read_off and not self.belongs_to


class Identity(Record):
    """run/identities/<server>: the machine on which this server runs, as it reports itself.

    It has the SMBIOS UUID ("" without one), the `boots` that ran on the machine, and the fence
    devices known to belong to it. `virtual` means that a hypervisor can pause it together with its
    watchdog. It is None while that is unknown: agents before 0.3.0 do not report it, and drop it
    when they write.
    """

    server: str
    uuid: str = ""
    virtual: bool | None = None
    boots: tuple[str, ...] = ()
    devices: tuple[KnownDevice, ...] = ()

    def device(self, outlets: str) -> KnownDevice | None:
        return next((device for device in self.devices if device.outlets == outlets), None)


class DrillStep(StrEnum):
    """How far a drill has come, or where it ended."""

    OFF = "switching off"
    ON = "switching on"
    BACK = "coming back"


class Drill(Record):
    """run/drills/<server>: the last fence drill, which powers a drained server off and on.

    `boot_id` was running when the drill began, and must end. `passed` is None while the drill is
    running; `detail` tells what failed, or how it went. Of the fence that worked it keeps the
    `level`, the `guid` that the device reported, and the machine (`uuid`) that went off with it.
    """

    server: str
    operation: str
    boot_id: str
    who: str = ""
    step: DrillStep = DrillStep.OFF
    passed: bool | None = None
    detail: str = ""
    level: int = 0
    guid: str = ""
    uuid: str = ""
    began_wall: float = 0.0
    ended_wall: float = 0.0

    @property
    def is_running(self) -> bool:
        return self.passed is None
