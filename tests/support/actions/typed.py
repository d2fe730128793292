"""Commands as an administrator types them against the lab of a test."""

import json
import time
from typing import Any

from tests.support.lab.lab_under_test import eventually, in_process

PATIENCE_S = 180.0
LOOK_S = 0.5


def ctl(*words: str, code: int | None = 0) -> str:
    """Return what a command prints. It must end with `code`, unless that is None."""
    status, out, errors = in_process(*words)
    if code is None:
        time.sleep(LOOK_S)  # it is being polled, on a machine that the lab needs
    else:
        print(f"{time.strftime('%X')} $ clusterctl {' '.join(words)}\n{out}{errors}", flush=True)
        assert status == code
    return out + errors


def shown(*words: str) -> Any:
    status, out, errors = in_process("--timeout", "30s", *words, "-o", "json")
    assert status == 0, errors
    return json.loads(out)


def owners() -> dict[str, str]:
    return {group["name"]: group["owner"] for group in shown("status")["groups"]}


def events(*names: str) -> list[dict[str, Any]]:
    return [event for event in shown("events", "--since", "1h") if event["name"] in names]


def until_well() -> None:
    try:
        eventually(lambda: ctl("status", "--check", code=None)[:2] == "OK", "all well", PATIENCE_S)
    except AssertionError:
        ctl("status")
        raise
