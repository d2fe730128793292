"""Defines the fencing records: the fence in progress, and the last result for each server."""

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
    """The fence that is in progress (run/fence-slot). Only one fence runs at a time.

    `covers` lists the victim's boot ids that a confirmed power-off proves ended. The executor is
    the server that carries out the fence, in its boot `executor_boot`. It may act only in the named
    store session, because a restarted agent does not know the intent's age.

    The intent is valid for `valid_for_s` seconds. Other servers count that time on their monotonic
    clocks from when they first see the intent. The executor counts from `counts_from`, which it
    read from its own clock before it wrote or claimed the intent (None: not claimed yet).

    `ends_with_session` means that the executor sends no command after losing its session. `reason`
    is a `FenceReason`, or an unknown value from a newer agent.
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
    """The result of the last attempt to fence a server (run/fences/<server>).

    A successful fence proves only that the boots in `covers` have ended. `earlier` lists the boots
    that earlier fences proved ended, so that a later failed attempt does not remove those proofs.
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
        """Whether the last fence attempt succeeded. Use `proof_for` to check a specific boot."""
        return self.outcome in (FenceOutcome.CONFIRMED_OFF, FenceOutcome.CONFIRMED_BY_PERSON)

    def proof_for(self, boot_id: str) -> FenceOutcome | None:
        """Return the fence outcome that proves that this boot has ended; None without a proof."""
        if self.proves_off and boot_id in self.covers:
            return self.outcome
        return self.earlier.get(boot_id)


class KnownDevice(BaseModel):
    """What was learned about a fence device while its machine was running.

    A device without a `guid` must not be used. `outlets` identifies what the device switches
    (`FenceType.outlets`). `drilled` means that its GUID differs from the machine's, but it
    power-cycled the server in a fence drill. `read_off` means that it reported *off* while the
    machine ran, so it is not trusted. `belongs_to` names another server whose GUID it reported.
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
        """Return whether the fence device is known to control this machine."""
        return not self.read_off and not self.belongs_to


class Identity(Record):
    """The machine on which a server runs, as the server reports it (run/identities/<server>).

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
    """The step that a fence drill is at, or at which it ended."""

    OFF = "switching off"
    ON = "switching on"
    BACK = "coming back"


class Drill(Record):
    """The last fence drill of a server (run/drills/<server>).

    A drill powers a drained server off and on. `boot_id` is the boot that ran when the drill began;
    the drill must end that boot. `passed` is None while the drill is running. `detail` describes
    the result. `level`, `guid` and `uuid` describe the successful fence: its level, the GUID that
    the device reported, and the machine that was powered off.

    `device` is a digest of that level's spec, and `power_off_ms` is how long it took. `proven` has
    the digests of all levels that have passed a drill on this machine. If `only_level` is set, no
    other level is tried.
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
    device: str = ""
    power_off_ms: float = 0.0
    proven: tuple[str, ...] = ()
    only_level: int | None = None

    @property
    def is_running(self) -> bool:
        return self.passed is None
