"""`python -m reconciler.probe.clients CLIENT`: runs checks until its standard input is closed.

Standard input is a socket that carries JSON lines. {"id", "settings", "timeout"} starts a check;
{"stop": id} closes its connections and responds on its behalf, with `running` set. The first
response, with id 0, reports that the worker is ready.
"""

import ctypes
import importlib
import os
import resource
import signal
import socket
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from reconciler import json_lines
from reconciler.probe.answer import Answer
from reconciler.probe.clients.attempt import Attempt
from reconciler.probe.result import Finding, Result, found

THREADS = 1000
STACK_BYTES = 1 << 20
MEMORY_BYTES = (512 << 20) + THREADS * STACK_BYTES
_PR_SET_PDEATHSIG = 1


class Worker:
    """Runs the checks that the probe process requests, each in its own thread."""

    def __init__(self, client: str) -> None:
        self._client, self._module = client, f"{__package__}.{client}"
        self._channel, self._sending = socket.socket(fileno=0), threading.Lock()
        self._attempts: dict[int, Attempt] = {}

    def serve(self) -> None:
        with suppress(ImportError):  # each check reports it
            importlib.import_module(self._module)
        self._send(0, {})
        threads = ThreadPoolExecutor(THREADS)
        for request in map(json_lines.decode, self._channel.makefile("rb")):
            if "id" in request:
                self._attempts[request["id"]] = Attempt(request["settings"], request["timeout"])
                threads.submit(self._check, request["id"])
            elif attempt := self._attempts.get(request["stop"]):
                self._send(request["stop"], {**attempt.late(), "running": True})
                attempt.cut()

    def _check(self, number: int) -> None:
        attempt = self._attempts[number]
        try:
            answer = importlib.import_module(self._module).check(attempt)
        except Finding as finding:
            answer = finding.answer
        except ImportError as error:
            importlib.invalidate_caches()
            answer = found(Result.MISCONFIGURED, missing_driver(self._client, error))
        except Exception as error:  # noqa: BLE001 - a driver's own fault is none of the service
            answer = found(Result.MISCONFIGURED, f"{type(error).__name__}: {error}")
        del self._attempts[number]
        attempt.close()
        self._send(number, answer)

    def _send(self, number: int, answer: Answer) -> None:
        with self._sending:
            self._channel.sendall(json_lines.encode({**answer, "id": number}))


def missing_driver(client: str, error: ImportError) -> str:
    """Describe the missing driver, with the command that installs it."""
    command = f"pip --python {sys.executable} install 'clusterctl[{client}]'"
    if "libodbc" in str(error):
        command = "apt-get install unixodbc"
    return f"the driver cannot be loaded: {error}; next, on this server: {command}"


def main() -> None:
    # A driver that hangs while holding the GIL would never see the socket close.
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # it would hold passwords
    with suppress(ValueError):  # there is a lower limit already
        resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES, MEMORY_BYTES))
    with suppress(OSError), open("/proc/self/oom_score_adj", "w") as file:
        file.write("1000")  # before the watched service
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 8 * THREADS), most))
    threading.stack_size(STACK_BYTES)
    with suppress(OSError, ValueError):
        Worker(sys.argv[1]).serve()
    os._exit(0)  # without waiting for threads that hang


if __name__ == "__main__":
    main()
