"""Records what servers report about their side of a mirrored disk.

These reports never prove that a side has the current data.

Written by `loops.mirror_reporter`; read by the coordinator, `clusterctl mirror` and monitors. Sizes
are in bytes, rates in bytes a second, and `*_wall` is in wall-clock seconds.
"""

from reconciler.decide.records import Record
from specs.scalars import format_size


class MirrorCheck(Record):
    """The progress and result of comparing the two sides of a mirror.

    Differences are counted in blocks of `part` bytes. `ended` tells why the comparison ended; it is
    "done" if everything was compared. With `repair` the differing blocks are copied afterwards.
    `rate` and `seconds_left` are set while the comparison is running.
    """

    done: int = 0
    different: int = 0
    part: int = 1 << 20
    ended: str = ""
    operation: str = ""
    repair: bool = False
    rate: int | None = None
    seconds_left: float | None = None

    @property
    def differs(self) -> bool:
        """Whether the comparison found differences that were not repaired."""
        return self.ended == "done" and self.different > 0 and not self.repair

    def __str__(self) -> str:
        """Describe the result of the comparison for an operator."""
        if self.ended != "done":
            return f"ended early ({self.ended})" if self.ended else "in progress"
        if self.different == 0:
            return "both sides are identical"
        size = format_size(self.part)
        number = size.rstrip("BKMGTi")
        parts, differ = ("part", "differs") if self.different == 1 else ("parts", "differ")
        found = f"{self.different} {parts} of {number} {size[len(number) :]} {differ}"
        return f"{found}; copied again" if self.repair else found


class MirrorResult(Record):
    """The result of an operator's request, as carried out on one side of a mirror.

    For a promotion, `generation` is the generation of the data on that side.
    """

    operation: str
    ok: bool
    text: str = ""
    generation: str = ""


class MirrorStatus(Record):
    """The state of one side of a mirror (status/<server>/mirrors/<resource>).

    `serving` is True on the primary, at `epoch`; `stage` (alone, joining, both) and `verdict` (the
    outcome of the last handshake between the sides) are reported by the primary. `consistent` is
    False on the unfinished target of a copy. `unfit` tells why this side could not become primary,
    even if the cluster's record names it; "" if there is no such reason. `to_copy` is what the
    other side lacks, or what has yet to arrive here; `rate` and `seconds_left` are known while
    copying. `as_of_wall` is the time up to which this side has all data; None means now. `engine`
    is False while no mirror engine is running; `starting` then means that no failure is known.

    `generation` identifies the data on this side, and `ancestors` are the generations that it
    descends from. `served` means that this side was the last primary, and is not known to have
    stopped cleanly. `store_generation` is the store's generation when this was written. `size` is
    the mirror's size on this side, and `room` is the size of its device (0: a file).

    `roles` is reported for a hybrid disk whose record is from before a restore: the epochs of both
    its groups at the time of this report. `at_rest` means that no server uses the disk of this
    server's server group, and that the data were read from the disk, without an engine.

    `disk` is the path that this report is about: "" until it has been inspected, None from older
    agents and for hybrid disks. `content` describes existing data on a `fresh` side. `pending` are
    further generations that this side may serve, and `floor` is the highest epoch that it has seen.
    `lacks_generation` is the generation of a record which names this side although its disk has
    other data.
    """

    resource: str
    server: str
    boot_id: str
    peer: str = ""
    engine: bool = True
    starting: bool = False
    serving: bool = False
    epoch: int = 0
    stage: str = ""
    suspended: bool = False
    over: str = ""
    connected: bool = False
    address: str = ""
    problem: str = ""
    verdict: str = ""
    verdict_reason: str = ""
    asynchronous: bool = False
    size: int = 0
    room: int = 0
    generation: str = ""
    ancestors: tuple[str, ...] = ()
    served: bool = False
    fresh: bool = False
    consistent: bool = True
    clean: bool = True
    discard: bool = False
    isolated: bool = False
    isolated_until_wall: float | None = None
    unfit: str = ""
    to_copy: int = 0
    copied: int = 0
    rate: int | None = None
    seconds_left: float | None = None
    backlog: int = 0
    limit: int = 0
    as_of_wall: float | None = None
    check: MirrorCheck | None = None
    results: tuple[MirrorResult, ...] = ()
    store_generation: int = 0
    roles: tuple[int, int] | None = None
    at_rest: bool = False
    at_wall: float = 0.0
    disk: str | None = None
    content: str = ""
    pending: tuple[str, ...] = ()
    floor: int = 0
    lacks_generation: str | None = None


class MirrorCheckpoints(Record):
    """The highest metadata counter of each mirror on a server (status/<server>/checkpoints).

    If the counter on the server's disk is lower, the server was reverted to a snapshot.
    """

    counts: dict[str, int]
