"""Stores the baseline of a resource (see `config_sync.merge`) on this server's disk."""

import os
from contextlib import suppress
from pathlib import Path

from reconciler.adapters.linux.config_files.reading import opened
from reconciler.config_sync.manifest import Manifest, differences
from reconciler.files import replace_file


def load(file: Path) -> Manifest:
    """Return the baseline, or one that covers nothing if it is missing or damaged."""
    try:
        return Manifest.from_bytes(file.read_bytes())
    except (OSError, ValueError):
        return Manifest()


def save(file: Path, baseline: Manifest) -> None:
    """Flush the files first: one that a power loss reverted would look like a local change."""
    pairs = differences(load(file).entries, baseline.entries)
    paths = {Path(entry.path) for pair in pairs for entry in pair if entry}
    for path in paths | {path.parent for path in paths}:
        # Removed files and links cannot be opened; flushing their directory covers them.
        with suppress(OSError), opened(path, flags=os.O_NOFOLLOW) as descriptor:
            os.fsync(descriptor)
    try:
        file.parent.mkdir(0o700, parents=True, exist_ok=True)
        replace_file(file, baseline.to_bytes(), durable=True)
    except OSError:
        file.unlink(missing_ok=True)  # an outdated one could make an old file look like an edit
        raise
