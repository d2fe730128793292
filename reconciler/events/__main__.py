"""Writes docs/reference/events.md from the catalogue: `python -m reconciler.events [--check]`.

With `--check` nothing is written, and the exit code is 1 if the page is out of date.
"""

import argparse
import sys
from pathlib import Path

from reconciler.events.catalogue import SECTIONS
from reconciler.events.entry import EventType

PAGE = Path("docs/reference/events.md")
COMMAND = "python -m reconciler.events"
_INTRO = f"""\
# Events

Written by `{COMMAND}`; a test keeps it up to date.

`clusterctl events` lists them by time; `-f` follows new ones. Each server also keeps its own in
`events.jsonl` in its state directory, which needs no store. Each event has an `id` that sorts by
time, a `name`, the `server` that reports it, a time (`at_wall`, seconds since 1970) and the fields
below.

Severity: **info** is normal operation, **warning** needs attention soon, and **error** means that
something is not running or not protected.

Events marked "retried" are reported at once, and then at most every 30 s. Their field `repeated`
counts the occurrences that were suppressed in between.
"""


def page() -> str:
    """Return the text of docs/reference/events.md."""
    parts = [_INTRO]
    for title, entries in SECTIONS.items():
        parts.append(
            f"\n## {title}\n\n| Event | Severity | Fields | Meaning | What to do |\n"
            "|---|---|---|---|---|\n"
        )
        parts.extend(_row(entry) for entry in entries)
    return "".join(parts)


def _row(entry: EventType) -> str:
    fields = ", ".join(f"`{name}`" for name in entry.fields)
    severity = entry.severity.value + (", retried" if entry.retried else "")
    return f"| `{entry.name}` | {severity} | {fields} | {entry.meaning} | {entry.advice} |\n"


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog=COMMAND, description="Writes docs/reference/events.md.")
    parser.add_argument("--check", action="store_true", help="write nothing; exit 1 if outdated")
    parser.add_argument("--file", type=Path, default=PAGE)
    chosen = parser.parse_args(arguments)
    file: Path = chosen.file
    wanted = page()
    fresh = file.exists() and file.read_text() == wanted
    if chosen.check:
        if not fresh:
            sys.stdout.write(f"{file} is stale: run {COMMAND}\n")
        return 0 if fresh else 1
    if not fresh:
        file.write_text(wanted)
    return 0


if __name__ == "__main__":
    sys.exit(main())
