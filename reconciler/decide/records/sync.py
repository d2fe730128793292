"""Defines the records of `clusterctl sync`, which applies specs from a folder or git branch.

Only `clusterctl` reads and writes these records.
"""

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
    """A git commit. `dirty` means that the checked-out specs have uncommitted changes."""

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
    """The time at which the cluster last matched the spec files, and the files' `digest`."""

    revision: int
    origin: str
    digest: str
    commit: Commit | None = None
    unended: tuple[str, ...] = ()  # files whose last line had no line end


class Syncer(Record, defer_build=True):
    """One running `clusterctl sync` process (run/sync/syncers/<id>); it expires with its lease."""

    host: str
    origin: str
    readable: bool | None = None  # None until it has tried
    commits: bool = False  # it accepts commits from the console
    digest: str = ""
    commit: Commit | None = None


class SyncStatus(Record, defer_build=True):
    """The elected `clusterctl sync` process and its latest result (run/sync/status).

    `question` identifies the change that is waiting for confirmation. `answered` is the last
    `SyncControl.request` that was carried out. `once` means that the process was started for a
    single run.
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
    """A period in which `clusterctl sync` does not apply the files, to one object or to all.

    `inventoried` means that the object was created from the files, so it is deleted if it has been
    removed from them.
    """

    who: str
    why: str = ""
    until_wall: float | None = None
    inventoried: bool = False

    def holds(self, wall: float) -> bool:
        return self.until_wall is None or wall < self.until_wall


class SyncControl(Record, defer_build=True):
    """The operators' requests to `clusterctl sync` (run/sync/control).

    `overrides` is keyed by "Kind/name". An expired override stays listed until the files have been
    applied again. `confirmed` identifies the pending change (`SyncStatus.question`) that
    `confirmed_by` approved.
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
