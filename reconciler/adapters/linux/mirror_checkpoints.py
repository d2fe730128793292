"""Detects that a mirror's metadata was reset to an older state, as by a snapshot of its server.

Data and metadata still agree after such a rollback, so no engine can notice it. A counter beside
the metadata, the *checkpoint*, increases while the disk is written, and `loops.mirror_checkpoints`
copies it to the store. It is made durable here first, so only a rollback can make it lower than the
store's.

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


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """The write counter of one side.

    `id` survives renames; `writes` changes with each disk write.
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
    return found is not None and found.count < published.get(found.id, 0)


def retire(binding: Binding) -> None:
    """Give up the lineage of a side that was reset. No engine may be using the disk."""
    bindings.save(replace(binding, retired=True))
    binding.checkpoint.unlink()


def advance(binding: Binding, published: Mapping[str, int]) -> Checkpoint:
    """Increment the counter if the disk was written, and return it.

    It stays at most one ahead of the store, so a counter that was reset cannot catch up unseen.
    """
    found = load(binding) or Checkpoint(secrets.token_hex(8), 0, "")
    writes = _writes(binding.data)
    is_due = not found.count or writes not in ("", found.writes)
    if is_due and found.count == published.get(found.id, 0):
        found = Checkpoint(found.id, found.count + 1, writes)
        replace_file(binding.checkpoint, json.dumps(asdict(found)), durable=True)
    return found


def _writes(path: str) -> str:
    """Return a value that changes with each write, or "" if there was none in this boot."""
    found = Path(path).stat()
    if not stat.S_ISBLK(found.st_mode):
        return str(found.st_mtime_ns)
    device = Path(f"/sys/dev/block/{os.major(found.st_rdev)}:{os.minor(found.st_rdev)}").resolve()
    whole = device.parent if (device / "partition").exists() else device
    with suppress(OSError, IndexError):
        if (whole / "queue/iostats").read_text().strip() == "1":
            return (device / "stat").read_text().split()[_SECTORS_WRITTEN].lstrip("0")
    return secrets.token_hex(8)  # without I/O statistics, every interval may have had writes
