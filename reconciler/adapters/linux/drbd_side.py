"""The local side of one DRBD mirror: its files, its backing devices, and calls of DRBD's tools.

Used by `drbd`. `<run directory>/mirrors/<name>` holds the state that a reboot discards. The file
`drbd.json` there has the plan and the primary's epoch. The marker files `alone` and `split` are
shared with DRBD's handlers.
"""

import asyncio
import hashlib
import hmac
import json
import os
import re
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any, TypeVar

from reconciler.adapters.linux import blank, loop_device
from reconciler.adapters.linux.atomic_file import is_there, read_json, write_json
from reconciler.adapters.linux.command import failed, run
from reconciler.adapters.linux.mirror_gate import Gate
from reconciler.drbd import resource_file
from reconciler.drbd.resource_file import Unfit, Wanted
from reconciler.drbd.state import (
    Generations,
    State,
    Unreadable,
    parse_events,
    parse_generations,
    parse_progress,
    parse_version,
)
from reconciler.files import replace_file
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import MirrorPlan

_T = TypeVar("_T")
COMMAND_TIMEOUT_S = 20.0
SPLIT_RETRY_S = 10.0
OUTPUT_LIMIT = 1 << 14
CONFIGURATION = Path("/etc/drbd.d")
DEVICES = "/dev/"
_HEAD = 4096
_SECRET_DIGITS = 40
_SECRET = re.compile(r'(?<=shared-secret=)\w+|(?<=shared-secret ")\w+')
"""Matches the secret in the resource file, and in command lines that a failing drbdadm quotes."""


class DrbdSide:
    """This server's side of one mirror. Every method that asks DRBD raises `HostError`."""

    def __init__(
        self,
        name: str,
        directory: Path,
        gate: Gate | None = None,
        unsaved: dict[str, Any] | None = None,
    ) -> None:
        self._unsaved = {} if unsaved is None else unsaved
        self.name, self.directory, self._gate = name, directory, gate or Gate()
        self.alone, self.split = directory / "alone", directory / "split"
        self._notes = directory / "drbd.json"
        self._file = CONFIGURATION / f"clusterctl-{name}.res"

    # -- its state -------------------------------------------------------------------------------

    def notes(self) -> Mapping[str, Any]:
        """Return the saved state of this DRBD mirror, or {} if the mirror uses another engine.

        Its keys include "plan", "epoch", "refusal", "isolated" and "check".
        """
        return {**(read_json(self._notes) or {}), **self._unsaved}

    def note(self, **changes: Any) -> None:
        try:
            write_json(self._notes, {**self.notes(), **changes})
        except OSError as error:
            raise HostError(f"{self._notes} cannot be written: {error.strerror}") from error
        self._unsaved.clear()

    def remember(self, **changes: Any) -> None:
        """Like `note`, but keep the changes in memory while the run directory is full.

        This is for steps that protect writes or end a service, and so must not fail.
        """
        try:
            self.note(**changes)
        except HostError:
            self._unsaved.update(changes)

    def plan(self) -> MirrorPlan:
        """Return the plan with which DRBD was set up."""
        fields = self.notes()["plan"]
        ways = {name: tuple(fields[name]) for name in ("listen", "peers")}
        return MirrorPlan(**{**fields, **ways})

    def forget(self) -> None:
        self._unsaved.clear()
        for path in (self._notes, self.alone, self.split, self._file):
            path.unlink(missing_ok=True)

    def may_connect(self, *, serves: bool) -> bool:
        """Return whether this side may connect now.

        After a split brain the primary retries periodically, because an operator may have discarded
        the other side's data in the meantime. The secondary does not retry until an operator acts.
        """
        if self._gate.is_closed():
            return False  # the attempt would only fail, and fill the kernel's log
        if not is_there(self.split):
            return not self.notes().get("isolated")
        if not serves or time.time() - self.split.stat().st_mtime < SPLIT_RETRY_S:
            return False
        self.split.touch()
        return True

    def end_isolation(self) -> None:
        """End this side's isolation from its peer once it has expired, like the built-in engine."""
        notes = self.notes()
        if notes.get("isolated") and time.time() > notes.get("isolated_until", 0.0):
            self.note(isolated=False)

    def percent(self, state: State) -> float | None:
        """Return the progress of DRBD's resync or online verification, in percent."""
        if state.done is not None:
            return state.done
        return parse_progress(_kernel_says(), int(self.notes()["plan"]["port"]))

    def begun(self) -> str:
        """Return the generation ID that this side created for its first start, or "" if none."""
        try:
            return self._begun().read_text().strip()
        except OSError:
            return ""

    def _begun(self) -> Path:
        plan = self.notes().get("plan", {})
        return Path(f"{plan.get('metadata', self.directory / 'none')}.begun")

    def note_begun(self, generation: str) -> None:
        path = self._begun()
        if not generation:
            path.unlink(missing_ok=True)
            return
        with path.open("w") as opened:
            opened.write(generation)
            opened.flush()
            os.fsync(opened.fileno())

    async def state(self) -> State | None:
        """Return DRBD's state of this mirror, or None if the mirror is not configured in DRBD."""
        output = await self._run("drbdsetup", "events2", "--now", "--statistics", self.name)
        return _read(lambda: parse_events(output, self.name))

    async def generations(self) -> Generations:
        output = await self.admin("get-gi")
        return _read(lambda: parse_generations(output))

    # -- its commands ----------------------------------------------------------------------------

    async def admin(self, *words: str) -> str:
        """Run one drbdadm command, such as `primary`, for this mirror, and return its output."""
        return await self._run("drbdadm", *words, self.name)

    async def part(self) -> None:
        """Force DRBD to disconnect, without negotiating with the peer.

        After a graceful disconnect DRBD would mark the secondary as outdated, and refuse to promote
        it. That is unwanted, because the mirror's record in the store decides which side is
        current.
        """
        await self.admin("disconnect", "--force")

    async def down(self, state: State) -> None:
        """Remove the resource from DRBD. The data of this side stays as it is."""
        if state.connection != "StandAlone":
            await self.part()
        await self.admin("down")

    async def _run(self, *command: str) -> str:
        what = _SECRET.sub("(secret)", " ".join(command))
        try:
            code, output = await run(command, COMMAND_TIMEOUT_S, limit=OUTPUT_LIMIT)
        except HostError as error:  # it names the program, but not the subcommand
            raise failed(what, str(error)) from error
        if code:
            raise failed(what, _SECRET.sub("(secret)", output) or f"exit code {code}")
        return output

    async def set_up(self, plan: MirrorPlan, key: Path | None) -> None:
        """Attach the disk to DRBD and connect to the peer. Create the metadata if there is none."""
        version = await self._version()
        found = await self.state()
        if found is not None and found.serves:
            return
        wanted = json.loads(json.dumps(_noted(plan)))
        if found is not None and self.notes().get("isolated"):
            return  # connecting would change the snapshot
        if found is not None and found.disk != "Diskless" and self.notes().get("plan") == wanted:
            return
        if found is not None:
            await self.down(found)
        self.note(plan=wanted, epoch=0, refusal="")
        await self._up(plan, key, version, "")

    async def adopt(self, plan: MirrorPlan, key: Path | None, generation: str) -> None:
        """Give existing data a generation ID before DRBD connects, so it is never overwritten."""
        version = await self._version()
        if (found := await self.state()) is not None:
            await self.down(found)
        self.note(plan=_noted(plan), epoch=0, refusal="")
        self.note_begun(generation)
        await self._up(plan, key, version, generation)

    async def renew_secret(self, plan: MirrorPlan, key: Path | None, state: State) -> None:
        """Update the shared secret after a rotation of the cluster's key, or a change of the gate.

        DRBD compares secrets only when it connects, so this does not interrupt the replication.
        """
        try:
            old = self._file.read_text()
            secret = _secret(key, plan, self._gate.salt())
            new = _SECRET.sub(secret, old)
            if new != old:
                self.remember(secret_pending=True)
                replace_file(self._file, new)
        except FileNotFoundError:
            return  # every drbdadm command reports that
        except OSError as error:
            raise HostError(f"cannot write the key to {self._file}: {error.strerror}") from error
        if self.notes().get("secret_pending"):
            # Version 8 has no network options while it stands alone; `connect` reads the file.
            if state.connection != "StandAlone" or await self._version() >= (9, 0):
                # This command takes no options from the file. DRBD's tools accept a secret only as
                # an argument, and `adjust` could attach a failed disk again.
                await self.admin("--", f"--shared-secret={secret}", "net-options")
            self.remember(secret_pending=False)

    async def begin(self, generation: str, key: Path | None) -> None:
        """Set a new generation ID and mark the data as consistent, before the mirror's first start.

        This is only for metadata that was just created, so no data can be lost.
        """
        if not (await self.generations()).never_written:
            raise HostError(f"{self.name} already has data, so it is not initialised again")
        plan, version = self.plan(), await self._version()
        self.note_begun(generation)
        await self.admin("down")
        await self._up(plan, key, version, generation)

    async def _up(
        self, plan: MirrorPlan, key: Path | None, version: tuple[int, int], begin: str
    ) -> None:
        """Create the loop devices, write the configuration, and start the resource.

        The loop devices live as long as DRBD uses them, and may have new names each time.
        """
        await asyncio.to_thread(_refuse_lost_data, plan)
        with await asyncio.to_thread(_backing, plan.data, plan.size) as data:
            size = resource_file.metadata_bytes(plan.size)
            with await asyncio.to_thread(_backing, _metadata(plan), size) as meta:
                secret = _secret(key, plan, self._gate.salt())
                self._write(self._wanted(plan, data.node, meta.node, secret, version))
                if await asyncio.to_thread(_is_blank, meta.node):
                    # Some formats, such as btrfs and RAID members, begin with zeros.
                    if found := (await blank.content(meta.node)).signature:
                        raise HostError(f"{_metadata(plan)} holds {found}: use a blank device")
                    await self.admin("create-md", "--force")
                if begin:
                    await self._run(*_set_generation(plan, meta.node, version, begin))
                await self.admin("up")

    async def _version(self) -> tuple[int, int]:
        if not (text := _kernel_says()):
            await self._run("modprobe", "drbd")
            text = _kernel_says()
        return _read(lambda: parse_version(text))

    def _wanted(
        self, plan: MirrorPlan, data: str, meta: str, secret: str, version: tuple[int, int]
    ) -> Wanted:
        local = os.uname().nodename
        return Wanted(
            name=self.name,
            local=local,
            peer=plan.peer if plan.peer != local else f"{plan.peer}-other",
            first=plan.server < plan.peer,
            disk=data,
            metadata=meta,
            size=plan.size,
            port=plan.port,
            address=plan.listen[0],
            peer_address=plan.peers[0],
            secret=secret,
            alone=str(self.alone),
            split=str(self.split),
            version=version,
            asynchronous=plan.asynchronous,
            timeout_s=plan.timeout_s,
            limit=plan.limit,
        )

    def _write(self, wanted: Wanted) -> None:
        try:
            text = resource_file.render(wanted)
            temporary = self._file.with_suffix(".new")
            flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
            with os.fdopen(os.open(temporary, flags, 0o600), "w") as opened:
                opened.write(text)
            temporary.replace(self._file)
        except Unfit as error:
            raise HostError(str(error)) from None
        except OSError as error:
            raise HostError(f"{self._file} cannot be written: {error.strerror}") from error


def _kernel_says() -> str:
    try:
        return Path("/proc/drbd").read_text()
    except OSError:
        return ""


class _Backing:
    """A block device, kept open until DRBD has opened it."""

    def __init__(self, node: str, descriptor: int) -> None:
        self.node, self._descriptor = node, descriptor

    def __enter__(self) -> "_Backing":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        if self._descriptor >= 0:
            with suppress(OSError):
                os.close(self._descriptor)
            self._descriptor = -1


def _backing(path: str, size: int) -> _Backing:
    """Return a block device for `path`: the path itself, or a loop device if it is a file.

    A missing file is created.
    """
    try:
        if Path(path).is_block_device():
            return _Backing(os.path.realpath(path), -1)
        file = Path(path)
        if not file.exists():
            file.parent.mkdir(parents=True, exist_ok=True)
            with file.open("xb") as opened:
                opened.truncate(size)
                os.fsync(opened.fileno())
        elif file.stat().st_size < size:
            raise HostError(f"{path} has {file.stat().st_size} bytes, {size} are needed")
        return _Backing(*loop_device.attach(path, alone=True))
    except BlockingIOError:
        raise HostError(f"{path} is still in use through another loop device") from None
    except OSError as error:
        raise HostError(f"{path} cannot be used: {error.strerror}") from error


def _refuse_lost_data(plan: MirrorPlan) -> None:
    """Raise `HostError` if the data of an existing mirror is missing.

    A new, empty file must not replace it, because its zeros would be served as valid data. Besides,
    a file created in /dev would exist only in memory.
    """
    data, metadata = plan.data, _metadata(plan)
    for path in (data, metadata):
        if os.path.normpath(path).startswith(DEVICES) and not Path(path).exists():
            raise HostError(f"{path} does not exist")
    if not is_there(Path(data)) and is_there(Path(metadata)) and not _is_blank(metadata):
        raise HostError(
            f"{data} is missing, but its mirror has metadata: restore the disk, or remove "
            f"{metadata} to copy everything from the other side"
        )


def refuse_other_engine(plan: MirrorPlan) -> None:
    """Raise `HostError` if this mirror has metadata only from the other engine.

    The configured engine would treat the disk as new, and let the peer's data overwrite it. A
    dedicated metadata device needs no such check: both engines use the same device, and neither
    overwrites metadata that it cannot read.
    """
    files = {"own": plan.metadata, "drbd": _metadata(plan)}
    other = "own" if plan.engine == "drbd" else "drbd"
    if _is_written(files[other]) and not _is_written(files[plan.engine]):
        raise HostError(
            f"{plan.data} was set up with another engine; set `engine: {other}`, or give up the "
            f"data of this side by removing {files[other]}"
        )


def _is_written(path: str) -> bool:
    return Path(path).is_file() and not _is_blank(path)


def _is_blank(node: str) -> bool:
    """Return whether there is no metadata of any kind. Raises `HostError`."""
    try:
        with Path(node).open("rb") as opened:
            return not opened.read(_HEAD).strip(b"\0")
    except OSError as error:
        raise HostError(f"{node} cannot be read: {error.strerror}") from error


def _set_generation(
    plan: MirrorPlan, meta: str, version: tuple[int, int], generation: str
) -> tuple[str, ...]:
    """Return the command that writes generation IDs into DRBD's metadata.

    It also sets the flags "consistent" and "was up to date". DRBD 9 stores these values for each
    peer.
    """
    nine = version >= (9, 0)
    where = (str(plan.port), "v09" if nine else "v08", meta, "flex-external")
    peer = ("--node-id", "1" if plan.server < plan.peer else "0") if nine else ()
    return ("drbdmeta", "--force", *where, "set-gi", *peer, f"{generation}:0:0:0:1:1")


def _metadata(plan: MirrorPlan) -> str:
    """Return the path of DRBD's metadata, which is beside that of the built-in engine."""
    return plan.metadata if Path(plan.metadata).is_block_device() else f"{plan.metadata}.drbd"


def _secret(key: Path | None, plan: MirrorPlan, salt: str = "") -> str:
    """Return the secret that both ends of DRBD share.

    It is derived from the oldest valid cluster key, because both servers have that key during a key
    rotation. The secret changes when a server drops that key.
    """
    try:
        if key is None:
            raise OSError
        keys = json.loads(key.read_text())["keys"]
        purpose = f"drbd\0{plan.name}{salt}".encode()
        digest = hmac.new(str(keys[-1]).encode(), purpose, hashlib.sha256)
    except (OSError, ValueError, KeyError, IndexError):
        raise HostError("there is no cluster key to derive the mirror's key from") from None
    return digest.hexdigest()[:_SECRET_DIGITS]


def _read(parse: Callable[[], _T]) -> _T:
    try:
        return parse()
    except Unreadable as error:
        raise HostError(str(error)) from None


def _noted(plan: MirrorPlan) -> dict[str, Any]:
    """Return the fields of a plan that DRBD depends on. A change of them reconnects a secondary."""
    return {name: value for name, value in asdict(plan).items() if name != "raw"}
