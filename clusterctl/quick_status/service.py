"""`python -m clusterctl.quick_status.service [SOCKET]`: runs `status` for root on this server.

Each request is handled in a forked child, which reads the context file and the store afresh. The
parent process never opens the store, because gRPC's threads do not survive a fork.
"""

import gc
import importlib
import io
import os
import signal
import socketserver
import sys
import time
from collections.abc import Mapping
from contextlib import redirect_stderr, redirect_stdout, suppress
from pathlib import Path
from typing import Any

from clusterctl import app
from clusterctl.quick_status import client
from reconciler import json_lines
from reconciler.decide.records import Record
from specs.building import build_models

_PRELOADED = ("clusterctl.cli.commands.status", "reconciler.adapters.etcd", "reconciler.repository")
_MAX_REQUEST_LENGTH = 16 * 1024
_REAP_EVERY_S = 10.0


class _Screen(io.TextIOWrapper):
    """Captures output, while reporting the terminal properties of the client's standard output."""

    def __init__(self, encoding: str, *, terminal: bool) -> None:
        super().__init__(io.BytesIO(), encoding, errors="replace", newline="")
        self._terminal = terminal

    def isatty(self) -> bool:
        return self._terminal

    def text(self) -> str:
        self.seek(0)
        return self.read()


class _Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        signal.alarm(int(client.ANSWER_S))  # ends this fork, whatever hangs
        # A client that gets no answer runs the command itself.
        with suppress(OSError, ValueError, LookupError, TypeError):
            self.wfile.write(_GREETING)
            request = json_lines.decode(self.rfile.readline(_MAX_REQUEST_LENGTH))
            if client.is_served(request["argv"]):
                self.wfile.write(json_lines.encode(_answer(request)))


class _Server(socketserver.ForkingMixIn, socketserver.UnixStreamServer):
    max_children = 8


_GREETING = json_lines.encode({"installation": client.installation()})


def _answer(request: Mapping[str, Any]) -> dict[str, Any]:
    for name in client.TERMINAL_VARIABLES:
        os.environ.pop(name, None)
        if (value := request["variables"][name]) is not None:
            os.environ[name] = value
    time.tzset()
    output = _Screen(request["encoding"], terminal=request["terminal"])
    errors = _Screen(request["encoding"], terminal=False)
    with redirect_stdout(output), redirect_stderr(errors):
        status = app.run(request["argv"])
    return {"status": status, "output": output.text(), "errors": errors.text()}


def serve(path: Path) -> None:
    """Serve requests on this socket until a signal arrives.

    Only the process's own user may connect.
    """
    for module in _PRELOADED:
        importlib.import_module(module)
    build_models(Record)
    gc.collect()
    gc.freeze()  # a collection in a fork would copy every page
    os.umask(0o077)
    path.parent.mkdir(exist_ok=True)
    if path.is_socket():
        path.unlink()
    with _Server(str(path), _Handler) as server:
        server.serve_forever(_REAP_EVERY_S)


if __name__ == "__main__":
    serve(Path(sys.argv[1] if sys.argv[1:] else client.SOCKET))
