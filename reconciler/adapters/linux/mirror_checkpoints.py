"""Detects that a mirror's metadata was reset to an older state, as by a snapshot of its server.

Data and metadata still agree after such a rollback, so no engine can notice it. Therefore a counter
beside the metadata, the *checkpoint*, increases while the disk is written.
`loops.mirror_checkpoints` copies the counter to the store. The counter is flushed to the local disk
first, so only a rollback can make it lower than the copy in the store.

Every function blocks on disk I/O, and raises `OSError`.
"""

import json
import os
import secrets
import stat
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from reconciler.adapters.linux import mirror_bindings as bindings
from reconciler.adapters.linux.atomic_file import read_json
from reconciler.adapters.linux.mirror_bindings import Binding
from reconciler.files import replace_file

_SECTORS_WRITTEN = 6
_MARKS_FILE = "given-up-marks"


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """A counter that increases while the local disk of a mirror is written.

    `id` identifies the counter even if the mirror is renamed. `writes` is a value that changes with
    each write to the disk.
    """

    id: str
    count: int
    writes: str


def load(binding: Binding) -> Checkpoint | None:
    stored = read_json(binding.checkpoint) or {}
    try:
        return Checkpoint(str(stored["id"]), int(stored["count"]), str(stored["writes"]))
    except (KeyError, TypeError, ValueError):
        return None


def was_reset(binding: Binding, published: Mapping[str, int]) -> bool:
    found = load(binding)
    era = bindings.current_era()
    if found is None:
        return binding.era != era
    return found.count < published.get(found.id, 0) or not found.id.startswith(era)


def end_all_lineages(directory: Path) -> None:
    """Make every mirrored disk of this server count as reset. Its data stays as it is.

    `directory` is the state directory of the mirrors.
    """
    directory.mkdir(parents=True, exist_ok=True, mode=0o700)
    replace_file(directory / bindings.ERA_FILE, secrets.token_hex(4), durable=True)


def end_lineages_once(mark: str) -> None:
    """Call `end_all_lineages`, unless that was already done for this mark."""
    path, known = bindings.state_file(_MARKS_FILE), []
    with suppress(FileNotFoundError):
        known = path.read_text().split()
    if mark not in known:
        end_all_lineages(path.parent)
        replace_file(path, "\n".join((*known, mark)), durable=True)


def retire(binding: Binding) -> None:
    """Stop using the metadata of a disk that was rolled back. No engine may be using the disk."""
    bindings.save(replace(binding, retired=True))
    binding.checkpoint.unlink(missing_ok=True)


def advance(binding: Binding, published: Mapping[str, int]) -> Checkpoint:
    """Increment the counter if the disk was written, and return it.

    The counter stays at most one above the value in the store. So a counter that was rolled back
    cannot catch up before the rollback is noticed.
    """
    found = load(binding) or Checkpoint(binding.era + secrets.token_hex(8), 0, "")
    writes = _writes(binding.data)
    is_due = not found.count or writes not in ("", found.writes)
    if is_due and found.count == published.get(found.id, 0):
        found = Checkpoint(found.id, found.count + 1, writes)
        replace_file(binding.checkpoint, json.dumps(asdict(found)), durable=True)
    return found


def _writes(path: str) -> str:
    """Return a value that changes with each disk write, or "" if there was none in this boot."""
    found = Path(path).stat()
    if not stat.S_ISBLK(found.st_mode):
        return str(found.st_mtime_ns)
    device = Path(f"/sys/dev/block/{os.major(found.st_rdev)}:{os.minor(found.st_rdev)}").resolve()
    whole = device.parent if (device / "partition").exists() else device
    with suppress(OSError, IndexError):
        if (whole / "queue/iostats").read_text().strip() == "1":
            return (device / "stat").read_text().split()[_SECTORS_WRITTEN].lstrip("0")
    return secrets.token_hex(8)  # without I/O statistics, every interval may have had writes
