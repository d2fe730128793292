"""Sends a `status` command to the local status service. On any error, the caller runs it itself."""

import os
import socket
import sys
from collections.abc import Sequence

from reconciler import json_lines

SOCKET = "/run/clusterctl-status/socket"
ACCEPT_S = 0.3
ANSWER_S = 20.0  # longer than the command waits for a store that is away
TERMINAL_VARIABLES = (
    *("TERM", "NO_COLOR", "CLUSTERCTL_NO_COLOR", "CLUSTERCTL_ASCII", "TZ"),
    *("CLUSTERCTL_LANG", "LC_ALL", "LC_MESSAGES", "LANG"),
)
CHOOSING_VARIABLES = tuple(
    f"CLUSTERCTL_{name}" for name in ("ENDPOINTS", "CLUSTER", "CONTEXT", "TIMEOUT", "DEBUG")
)
_WORDS = frozenset({"--check", "-o", "--output", "text", "json", "--no-color", "--ascii"})


def is_served(argv: Sequence[str]) -> bool:
    """Return whether the command line is a one-time `status` of this server's own cluster."""
    return list(argv[:1]) == ["status"] and _WORDS.issuperset(argv[1:])


def installation() -> str:
    """Return an id of this installation, which differs between copies and after an upgrade."""
    found = os.stat(__file__)  # noqa: PTH116 - pathlib takes long to import
    return f"{found.st_ino}:{found.st_ctime_ns}"


def ask(argv: Sequence[str], path: str = SOCKET) -> tuple[int, str, str] | None:
    """Run the command through the status service, and return its exit status, stdout and stderr.

    Return None if the service sends no complete response.
    """
    if not is_served(argv) or any(map(os.environ.get, CHOOSING_VARIABLES)) or not sys.stdout:
        return None
    request = {
        "argv": list(argv),
        "terminal": sys.stdout.isatty(),
        "encoding": sys.stdout.encoding,
        "variables": {name: os.environ.get(name) for name in TERMINAL_VARIABLES},
    }
    try:
        with socket.socket(socket.AF_UNIX) as link, link.makefile("rb") as lines:
            link.settimeout(ACCEPT_S)
            link.connect(path)
            if json_lines.decode(lines.readline())["installation"] != installation():
                return None
            link.settimeout(ANSWER_S)
            link.sendall(json_lines.encode(request))
            answer = json_lines.decode(lines.readline())
        return answer["status"], answer["output"], answer["errors"]
    except (OSError, ValueError, KeyError):
        return None
