"""Binds mirror metadata to the disk that it describes, for both engines.

A small file `<metadata>.binding` identifies the disk. A mirror uses the metadata that is bound
to its disk, under whichever name it was created. A disk without such metadata gets new metadata, so
it never inherits the lineage of another disk. Old metadata is kept, because its disk may return.

Every function blocks on disk I/O, and raises `OSError` and `HostError`.
"""

import fcntl
import json
import os
import secrets
import time
from collections.abc import Container
from contextlib import closing, suppress
from dataclasses import asdict, dataclass, field, fields, replace
from itertools import chain, count
from pathlib import Path
from urllib.parse import quote

from reconciler.adapters.linux import disk_identity
from reconciler.adapters.linux.atomic_file import is_there, read_json
from reconciler.adapters.linux.disk_identity import Identity, identify, reading
from reconciler.files import replace_file
from reconciler.mirror import content
from reconciler.mirror.blank_scan import BlankScan
from reconciler.mirror.blockfile import OsBlockFile
from reconciler.mirror.metadata import Metadata, MetadataDamaged
from reconciler.mirror.opening import is_made
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import STATE_DIRECTORY, MirrorPlan

_HEAD = 8192
ERA_FILE = "checkpoint-prefix"


@dataclass(frozen=True, slots=True)
class Binding:
    """Records which disk a mirror's metadata belongs to.

    `metadata` is the path of the metadata. `data` is the path under which the mirror `name` last
    used the disk. `generation` is the data's generation at the time when `identity` was read, or ""
    during a resync. `retired` means that the disk has since been given other metadata.

    `raw` is as in `MirrorPlan`. `era` is the `current_era` in which the metadata was created.

    The last two fields are for DRBD, whose metadata cannot store them. `held` is a generation ID
    for a disk that DRBD must not see yet. `discard` is an operator's consent to overwrite the data
    on that disk.
    """

    metadata: str
    data: str
    name: str
    identity: Identity
    generation: str = ""
    retired: bool = False
    raw: bool = field(default=False, kw_only=True)
    era: str = field(default="", kw_only=True)
    held: str = ""
    discard: bool = False

    def following(self, plan: MirrorPlan) -> "Binding":
        """Return this binding as it applies to a disk with or without a file system."""
        identity = Identity(self.identity.medium) if plan.raw else self.identity
        return replace(self, raw=plan.raw, identity=identity)

    @property
    def seal(self) -> Path:
        """The file with the disk's fingerprint. It exists only while no engine uses the disk."""
        return _file_of(self.metadata).with_suffix(".seal")

    @property
    def checkpoint(self) -> Path:
        """The checkpoint file; see `mirror_checkpoints`."""
        return _file_of(self.metadata).with_suffix(".checkpoint")


def find(plan: MirrorPlan) -> Binding | None:
    """Return the binding that links the plan's disk to its metadata, or None. Changes nothing."""
    identity = identify(plan.data, raw=plan.raw)
    for binding in (one.following(plan) for one in _all(plan)):
        if not binding.retired and is_used(binding) and _describes(binding, plan, identity):
            return binding
    # Versions up to 0.2.0 wrote no bindings. A blank disk has no lineage worth keeping.
    old = Binding(plan.metadata, plan.data, plan.name, identity, era=current_era())
    if is_there(_file_of(plan.metadata)) or not is_used(old):
        return None
    return None if identity.medium and is_made(plan.metadata) and not holds(plan.data) else old


def bind(plan: MirrorPlan, *, may_fill: bool = True) -> Binding:
    """Find or create the binding of the plan's disk to its metadata. The disk must be idle.

    Without `may_fill`, even a blank disk is held back from DRBD.
    """
    identity = identify(plan.data, raw=plan.raw)
    binding = replace(find(plan) or _new(plan), name=plan.name, data=plan.data, raw=plan.raw)
    is_absent = bool(binding.identity.medium) and not identity.medium
    if is_absent and binding.held:  # the data was removed; if it returns, it is held again
        binding = replace(binding, held="", identity=identity)
    if identity.medium != binding.identity.medium and not is_absent:
        binding = replace(binding, identity=identity)
    takes_over = not is_used(binding) and bool(holds(plan.data))
    if plan.engine == "drbd" and not is_used(binding) and _must_be_held(plan, may_fill):
        binding = replace(binding, held=f"{secrets.randbits(60) << 4:016X}")
    if binding.held:
        refuse_unfit(plan)
    if takes_over or binding.metadata != plan.metadata:
        _rule_out_downgrade(plan)
    save(binding)
    if plan.engine == "own" and _is_written(binding.metadata):
        _rename(binding.metadata, plan.name)
    if is_there(binding.seal) and not is_absent:
        binding.seal.unlink()
        _sync(binding.seal.parent)
    return binding


def _rule_out_downgrade(plan: MirrorPlan) -> None:
    """Leave a marker for the package's `prerm`, which then refuses versions up to 0.2.0.

    They find metadata by the mirror's name, and take a disk without metadata for a blank one.
    """
    marker = state_file(f"{plan.name}.no-downgrade")
    if not is_there(marker):  # a full or read-only system disk must not prevent a later start
        marker.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        marker.touch(mode=0o600)
        _sync(marker.parent)


def retire_unbound(in_use: Container[str]) -> None:
    """Retire the metadata of mirrors that were deleted under a version without bindings.

    It is unknown which disk such metadata describes, so a new mirror of the same name must not use
    it.
    """
    for file in Path(STATE_DIRECTORY).glob("*.mirror*"):
        path = str(file).removesuffix(".drbd")
        if path.endswith(".mirror") and path not in in_use and not is_there(_file_of(path)):
            save(Binding(path, "", Path(path).stem, Identity(), retired=True))


def of_running(name: str, data: str, metadata: str) -> Binding:
    """Return the disk-to-metadata binding of a mirror engine that an earlier agent started."""
    return _load(_file_of(metadata)) or Binding(metadata, data, name, Identity(), era=current_era())


def refresh(binding: Binding, *, copied: bool = False) -> Binding | None:
    """Update a binding to the current state of its running engine's disk, and return it.

    Return None if the disk was replaced. `copied` means that the engine itself may have overwritten
    the data since the last call.
    """
    identity, earlier = identify(binding.data, raw=binding.raw), binding.identity
    if earlier.medium and not identity.continues(Identity(earlier.medium) if copied else earlier):
        return None
    new = replace(binding, identity=identity)
    with suppress(OSError):  # a fingerprint whose write had timed out may have appeared since
        new.seal.unlink()
    if new != _load(_file_of(new.metadata)) and is_used(new):
        _sync(Path(new.data))  # after a power loss the disk must not look older than its binding
        with suppress(OSError):  # a full system disk must not prevent a failover
            save(new)
    return new


def seal(binding: Binding) -> None:
    """Save a disk's fingerprint after its engine has stopped, to detect later changes by others."""
    if refresh(binding, copied=not binding.generation) is not None:
        replace_file(binding.seal, disk_identity.fingerprint(binding.data), durable=True)


def discard_drbd(binding: Binding) -> None:
    """Prepare a detached DRBD disk to be overwritten by a full resync.

    Without this, DRBD would refuse to connect two disks with unrelated generation IDs.
    """
    save(replace(binding, held="", discard=True))
    path = f"{binding.metadata}.drbd" if is_made(binding.metadata) else binding.metadata
    if _is_written(path):
        with closing(OsBlockFile.open(path, 0)) as metadata:
            metadata.write(0, bytes(_HEAD))
            metadata.flush()


def save(binding: Binding) -> None:
    file = _file_of(binding.metadata)
    if _load(file) != binding:
        file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        replace_file(file, json.dumps(asdict(binding)), durable=True)


def holds(path: str) -> str:
    """Return a description of the data on a disk, or "" if the disk is blank or missing."""
    with suppress(FileNotFoundError), reading(path) as disk:
        return content.describe(disk)
    return ""


def continue_scan(path: str, scan: BlankScan, seconds: float) -> None:
    """Continue the scan of a disk for data for about `seconds`, and by at least one step."""
    deadline = time.monotonic() + seconds
    if is_made(path) and not is_there(Path(path)):
        scan.offset, scan.found = scan.size, ""  # the file will be created empty
        return
    with reading(path) as disk:
        scan.advance(disk, content.SCAN_BYTES)
        while not scan.is_finished and time.monotonic() < deadline:
            scan.advance(disk, content.MIB)


def _must_be_held(plan: MirrorPlan, may_fill: bool) -> bool:
    scan = BlankScan(plan.size)
    try:
        continue_scan(plan.data, scan, 0.0)
    except FileNotFoundError:
        return False  # a missing device is not blank: DRBD's start reports it
    return not (may_fill and scan.is_blank) or bool(holds(plan.data))


def layout(path: str) -> tuple[tuple[int, int], ...]:
    """Return the offset and size of each file system on a disk."""
    with suppress(FileNotFoundError), reading(path) as disk:
        return tuple(content.file_systems(disk))
    return ()


def _describes(binding: Binding, plan: MirrorPlan, identity: Identity) -> bool:
    sealed = is_there(binding.seal)
    if not identity.medium or not binding.identity.medium:
        # With this metadata, the engine refuses to create an empty file in place of a missing one.
        return binding.data == plan.data and (binding.name == plan.name or not sealed)
    if sealed and binding.data == plan.data and identity.uuid and Path(plan.data).is_file():
        # An exact copy of an idle image may take its place: `cp -a` sets the modification time
        # last. The fingerprint of a device would also match an incomplete clone.
        identity = replace(identity, medium=binding.identity.medium)
    if not identity.continues(binding.identity):
        return False
    return not sealed or binding.seal.read_text() == disk_identity.fingerprint(plan.data)


def _new(plan: MirrorPlan) -> Binding:
    identity = identify(plan.data, raw=plan.raw)
    refuse_unfit(plan)
    if not is_made(plan.metadata) and _is_written(plan.metadata):
        raise HostError(
            f"{plan.metadata} belongs to a disk other than {plan.data}: put that "
            f"disk back, or erase {plan.metadata}"
        )
    known = _all(plan)
    for old in known:
        if identity.medium and old.identity.medium == identity.medium:
            save(replace(old, retired=True))
    taken = {old.metadata for old in known if is_used(old) and is_made(old.metadata)}
    paths = chain([plan.metadata], (f"{plan.metadata}.{number}" for number in count(2)))
    offered = (Binding(path, plan.data, plan.name, identity, era=current_era()) for path in paths)
    return next(new for new in offered if new.metadata not in taken and not is_used(new))


def refuse_unfit(plan: MirrorPlan) -> None:
    """Raise if a disk's existing data is in use, or is larger than the mirror."""
    if not holds(plan.data):
        return
    if (device := disk_identity.loop_device_of(plan.data)) is not None:
        raise HostError(f"{plan.data} is in use through {device}: unmount it first")
    needed = max((at + size for at, size in layout(plan.data) if at < plan.size), default=0)
    needed = max(needed, Path(plan.data).stat().st_size)
    if needed > plan.size:
        raise HostError(
            f"the data on {plan.data} takes {needed} bytes, but size is {plan.size}: raise size, "
            "or erase the disk"
        )


def _rename(path: str, name: str) -> None:
    fd = os.open(path, os.O_RDWR | os.O_CLOEXEC)
    # The engine reports damaged metadata, and the lock of another engine.
    with closing(OsBlockFile(fd)) as file, suppress(MetadataDamaged, BlockingIOError):
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        metadata = Metadata.open(file)
        if metadata.header.resource != name:
            metadata.save(resource=name)


def _all(plan: MirrorPlan) -> list[Binding]:
    files: list[Path] = []
    for folder in dict.fromkeys((_file_of(plan.metadata).parent, Path(STATE_DIRECTORY))):
        with suppress(FileNotFoundError):
            files += sorted(file for file in folder.iterdir() if file.suffix == ".binding")
    return [binding for binding in map(_load, files) if binding is not None]


def _load(file: Path) -> Binding | None:
    stored = read_json(file) or {}
    try:
        stored = {"raw": False, "era": "", **stored}
        known = {one.name: stored[one.name] for one in fields(Binding)}
        binding = Binding(**{**known, "identity": Identity(**known["identity"])})
    except (KeyError, TypeError):
        return None
    return binding if _file_of(binding.metadata) == file else None


def _file_of(metadata: str) -> Path:
    if is_made(metadata):
        return Path(f"{metadata}.binding")
    return state_file(f"{quote(metadata, safe='')}.binding")


def state_file(name: str) -> Path:
    return Path(STATE_DIRECTORY, name)


def current_era() -> str:
    """Return a value that changes whenever all disks of this server lose their lineage."""
    try:
        return state_file(ERA_FILE).read_text()
    except FileNotFoundError:
        return ""


def is_used(binding: Binding) -> bool:
    """Return whether a binding is in use.

    It is if its metadata was written, or if it records a decision to hold or discard the data.
    """
    files = (binding.metadata, f"{binding.metadata}.drbd")
    return bool(binding.held) or binding.discard or any(map(_is_written, files))


def _is_written(path: str) -> bool:
    with suppress(FileNotFoundError), Path(path).open("rb") as file:
        return any(file.read(_HEAD))
    return False


def _sync(path: Path) -> None:
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)
