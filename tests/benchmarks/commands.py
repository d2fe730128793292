"""A fresh `clusterctl status` on a server, without and with the status service."""

import json
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from clusterctl.lab.demo.story import Lab
from clusterctl.quick_status.client import SOCKET


def measure(lab: Lab, runs: int) -> Iterator[dict[str, Any]]:
    printed = lab.lab("exec", "n1", "--", sys.executable, "-m", __name__, str(runs))
    return map(json.loads, printed.splitlines())


def _time(name: str, runs: int) -> None:
    for _ in range(runs):
        bare, whole = _python_ms("-c", ""), _python_ms("-m", "clusterctl", "status")
        spent = {"Python's own start": bare, "the command": whole - bare}
        print(json.dumps({"benchmark": name, "value": whole, "spent": spent}))


def _python_ms(*words: str) -> int:
    began = time.monotonic()
    subprocess.check_output([sys.executable, *words])
    return round((time.monotonic() - began) * 1000)


def _on_the_server(runs: int) -> None:
    _time("status-alone", runs)
    with subprocess.Popen([sys.executable, "-m", "clusterctl.quick_status.service"]) as service:
        try:
            while service.poll() is None and not Path(SOCKET).exists():
                time.sleep(0.05)
            _time("status", runs)
        finally:
            service.kill()


if __name__ == "__main__":
    _on_the_server(int(sys.argv[1]))
