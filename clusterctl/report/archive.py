"""Builds the files of a support report, removes their secrets, and packs them as an archive."""

import io
import json
import re
import tarfile
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime

from clusterctl.render.events import event_line
from clusterctl.report.collect import Material
from clusterctl.text.redact import Redactor
from clusterctl.text.style import style_for
from clusterctl.text.table import clean
from clusterctl.views.group import iso

CONTENTS = """\
timeline.txt    events of all servers in one order of time, by their own clocks (also events.jsonl)
logs/           logs by server and program
specs/          the specs now, without comments; rN.json has what differed in revision N
status.json     the state when this report was made; records.json has what it rests on
versions.json   versions of the agents, and of all on the machine that made this report
removed.txt     where secrets were removed
"""


def files_of(found: Material) -> tuple[dict[str, str], int]:
    """Return the report's file contents by name, and the number of secrets that were removed."""
    redactor = Redactor()
    # Only from specs: in a log, the word after "wrong password:" is rarely a password.
    redactor.learn([data for name, data in found.documents.items() if name.startswith("specs/")])
    files = {
        name: json.dumps(redactor.clean(data, name), indent=2) + "\n"
        for name, data in found.documents.items()
    }
    events = [
        event.model_copy(update={"fields": redactor.clean(event.fields, f"timeline {event.name}")})
        for event in sorted(found.events.values(), key=lambda event: (event.at_wall, event.id))
    ]
    style = style_for(io.StringIO(), no_color=True, ascii_only=True)
    files["timeline.txt"] = _lines(event_line(event, style) for event in events)
    files["events.jsonl"] = _lines(event.to_bytes().decode() for event in events)
    logs: dict[str, list[str]] = {}
    for line in found.logs:
        name = f"logs/{_file_name(line.server)}/{_file_name(line.source)}.log"
        logs.setdefault(name, []).append(f"{iso(line.at_wall)} {line.text}")
    for name, lines in logs.items():
        files[name] = _lines(redactor.clean("\n".join(lines), name).split("\n"))
    head = f"Cluster {found.cluster} from {iso(found.since)} to {iso(found.until)}"
    missing = _lines(redactor.clean(f"missing: {text}", "README.txt") for text in found.missing)
    files["README.txt"] = f"{head}\n\n{CONTENTS}\n{missing}"
    removed = sorted(redactor.removed.items())
    files["removed.txt"] = _lines(f"{place}: {what} ({count})" for (place, what), count in removed)
    return files, redactor.removed.total()


def archive_name(cluster: str, wall: float) -> str:
    return f"report-{cluster}-{datetime.fromtimestamp(wall, UTC):%Y%m%d-%H%M%S}"


def packed(files: Mapping[str, str], folder: str, wall: float) -> bytes:
    """Return a .tar.gz that unpacks into one folder."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
        for name, text in sorted(files.items()):
            data, entry = text.encode(), tarfile.TarInfo(f"{folder}/{name}")
            entry.size, entry.mode, entry.mtime = len(data), 0o600, int(wall)
            archive.addfile(entry, io.BytesIO(data))
    return buffer.getvalue()


def _lines(lines: Iterable[str]) -> str:
    return "".join(f"{clean(line)}\n" for line in lines)


def _file_name(text: str) -> str:
    return re.sub(r"[^\w-]", "_", text)
