"""Reads this server's local event log, which keeps older events than the store does."""

import json
from contextlib import suppress
from pathlib import Path

from reconciler.diagnostics.log_file import Line


def read(state_directory: Path, since: float, until: float) -> list[Line]:
    """Return the events from `since` to `until`, in order. Each line's text is the event record."""
    found: list[Line] = []
    for name in ("events.1.jsonl", "events.jsonl"):
        with suppress(FileNotFoundError), (state_directory / name).open("rb") as file:
            for line in file:
                with suppress(ValueError, KeyError, TypeError):  # cut off by a crash
                    if since <= (wall := json.loads(line)["at_wall"]) <= until:
                        found.append((wall, "events", line.decode().strip()))
    return sorted(found)
