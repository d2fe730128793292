"""Starts and finds a web console on 127.0.0.1 that works without a Listener or an agent.

The console process issues one-time login links over an abstract Unix socket, which leaves no file
behind. Any local user could bind or connect to that socket. Therefore the client and the server
each check the user id of their peer.
"""

import json
import os
import socket
import sys
from dataclasses import asdict
from pathlib import Path
from typing import Any

from clusterctl.access.vault import digest
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.settings import Settings
from clusterctl.web.unix_peer import is_own_user
from reconciler import json_lines, syscalls

ANSWER_S = 60.0


def address_of(settings: Settings) -> str:
    """Return the name of the console's Unix socket, which depends on the client certificate.

    Raises `OSError`.
    """
    certificate = Path(settings.tls.cert).read_text(errors="replace") if settings.tls else ""
    which = digest(settings.cluster, *settings.endpoints, certificate)[:32]
    return f"\0clusterctl-console-{os.getuid()}-{which}"


def ask(settings: Settings, question: dict[str, Any], *, start: bool) -> dict[str, Any] | None:
    """Send a request to the local console process, and return its response.

    With `start`, the process is started if necessary. Return None if it is not running.
    """
    if start:
        _start_unless_running(settings)
    with socket.socket(socket.AF_UNIX) as link:
        link.settimeout(ANSWER_S)
        if link.connect_ex(address_of(settings)):
            return None
        if not is_own_user(link):
            raise Failure("the console's Unix socket belongs to another user", ExitCode.REFUSED)
        try:
            link.sendall(json_lines.encode(question))
            with link.makefile("rb") as lines:
                answer: dict[str, Any] = json.loads(lines.readline())
        except (OSError, ValueError):
            text = "the console process does not respond"
            raise Failure(text, ExitCode.FAILED, f"tail {log_file()}") from None
    if "error" in answer:
        raise Failure(answer["error"], ExitCode.FAILED, "clusterctl console --stop, or --port PORT")
    return answer


def log_file() -> Path:
    state = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state"
    return Path(state, "clusterctl/console.log")


def _start_unless_running(settings: Settings) -> None:
    with socket.socket(socket.AF_UNIX) as listening:
        try:
            listening.bind(address_of(settings))
        except OSError:
            return
        listening.listen()
        try:
            log_file().parent.mkdir(0o700, parents=True, exist_ok=True)
            log = os.open(log_file(), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        except OSError:  # a full or read-only disk is a reason to look at the console
            log = os.open(os.devnull, os.O_WRONLY)
        words = [sys.executable, "-P", "-m", "clusterctl.web.local", json.dumps(asdict(settings))]
        files = [
            (os.POSIX_SPAWN_DUP2, fd, to) for to, fd in enumerate((listening.fileno(), log, log))
        ]
        syscalls.spawn_in_session(words, os.environ, file_actions=files)
        os.close(log)
