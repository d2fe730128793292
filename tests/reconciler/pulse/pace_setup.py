"""Setup that `test_pace.py` shares with other tests."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from reconciler.pulse.process import Pulse
from tests.support.ports import free_port


@pytest.fixture
def pulse(tmp_path: Path) -> Iterator[Pulse]:
    made = Pulse(str(tmp_path / "pulse.sock"), None)
    yield made
    made._paths.close()
    made._link.close()
    made._selector.close()


def configuration(interval: float, misses: int) -> dict[str, Any]:
    port = free_port()
    other = {"n2": {"address": "127.0.0.1", "port": port}}
    message = {
        "op": "configure",
        "cluster": "demo",
        "server": "n1",
        "boot_id": "b1",
        "keys": ["00" * 32],
        "interval": interval,
        "misses": misses,
        "dead_man": 6.0,
        "session_ttl": 10.0,
        "paths": {"private": {"address": "127.0.0.1", "port": port, "peers": other}},
    }
    copied: dict[str, Any] = json.loads(json.dumps(message))
    return copied
