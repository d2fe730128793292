"""Records how the cluster follows a folder or a branch. Only `clusterctl` reads and writes them."""

from enum import StrEnum

from pydantic import BaseModel, Field

from reconciler.decide.records.base import Record


class SyncState(StrEnum):
    SYNCED = "synced"
    WAITING = "waiting"  # the files are being written, or git is at work
    UNREADABLE = "unreadable"
    INVALID = "invalid"
    REFUSED = "refused"  # valid specs that a guard of `apply` refuses
    UNCONFIRMED = "unconfirmed"
    SUSPENDED = "suspended"


class Commit(BaseModel, frozen=True, defer_build=True):
    """A commit of git. `dirty` means that the specs in the checkout differ from it."""

    id: str
    author: str = ""
    subject: str = ""
    dirty: bool = False

    def __str__(self) -> str:
        return self.id[:7] + ("+dirty" if self.dirty else "")


class Difference(BaseModel, frozen=True, defer_build=True):
    """An object that the files would add, remove or change, with the lines that `diff` prints."""

    object: str
    change: str
    lines: tuple[str, ...] = ()


class Baseline(BaseModel, frozen=True, defer_build=True):
    """The last time at which the cluster matched the files. `digest` is that of the files."""

    revision: int
    origin: str
    digest: str
    commit: Commit | None = None
    unended: tuple[str, ...] = ()  # files whose last line had no line end


class Syncer(Record, defer_build=True):
    """run/sync/syncers/<id>: one running `clusterctl sync`. It ends with its lease."""

    host: str
    origin: str
    readable: bool | None = None  # None until it has tried
    commits: bool = False  # it accepts commits from the console
    digest: str = ""
    commit: Commit | None = None


class SyncStatus(Record, defer_build=True):
    """run/sync/status: which syncer is elected, and what it found last.

    `question` identifies the change that waits for a yes. `answered` is the last `request` of
    `SyncControl` that was carried out. `once` means that the syncer was not meant to stay.
    """

    syncer: str
    origin: str
    source: str
    once: bool = False
    state: SyncState = SyncState.WAITING
    since_wall: float = 0.0
    commit: Commit | None = None
    problems: tuple[str, ...] = ()
    next_command: str = ""
    differences: tuple[Difference, ...] = ()
    question: str = ""
    answered: int = 0
    baseline: Baseline | None = None


class Exemption(BaseModel, frozen=True, defer_build=True):
    """A period in which the files are not applied, either to one object (an override) or at all.

    `inventoried` means that the object came from the files, so it goes if they no longer have it.
    """

    who: str
    why: str = ""
    until_wall: float | None = None
    inventoried: bool = False

    def holds(self, wall: float) -> bool:
        return self.until_wall is None or wall < self.until_wall


class SyncControl(Record, defer_build=True):
    """run/sync/control: the operators' requests to the syncer.

    `overrides` are keyed by "Kind/name". One that has ended stays until the files were applied
    again. `confirmed` is the `question` to which `confirmed_by` said yes.
    """

    suspension: Exemption | None = None
    overrides: dict[str, Exemption] = Field(default_factory=dict)
    request: int = 0
    confirmed: str = ""
    confirmed_by: str = ""

    def suspended(self, wall: float) -> Exemption | None:
        return self.suspension if self.suspension and self.suspension.holds(wall) else None

    def overridden(self, wall: float) -> dict[str, Exemption]:
        return {ref: one for ref, one in sorted(self.overrides.items()) if one.holds(wall)}
