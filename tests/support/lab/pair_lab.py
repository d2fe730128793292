"""A lab of two servers, and what tests ask of it without the store."""

import contextlib
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from clusterctl.lab import power
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually
from tests.support.mirror.mirror_lab_setup import _acknowledged, _count, _is_mounted

SERVERS = ("n1", "n2")
WAIT_S = 60.0


@contextlib.contextmanager
def running_pair(directory: Path) -> Iterator[LabUnderTest]:
    """A protected pair. A fenced server stays off, so that the test decides when it returns."""
    with LabUnderTest.running(directory / "lab", "--servers", "2") as lab:
        change(lab, "cluster", startupBarrier="0s")
        for name in SERVERS:
            fencing = spec_of(f"server/{name}")["spec"]["fencing"]
            change(lab, f"server/{name}", fencing={**fencing, "afterFence": "stay-off"})
        yield lab


@contextlib.contextmanager
def events_shown(lab: LabUnderTest) -> Iterator[None]:
    """Print the events of the block, which pytest shows if the test fails."""
    before = {name: len(events(lab, name)) for name in SERVERS}
    try:
        yield
    finally:
        for name in SERVERS:
            for event in events(lab, name)[before[name] :]:
                print(name, json.dumps(event), flush=True)


def spec_of(target: str) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(clusterctl("get", target, "-o", "json").stdout)[0]
    found.pop("status", None)
    return found


def change(lab: LabUnderTest, target: str, **fields: object) -> None:
    found = spec_of(target)
    found["spec"].update(fields)
    apply(lab, json.dumps(found))


def apply(lab: LabUnderTest, specs: str) -> None:
    file = lab.directory.parent / "specs.yaml"
    file.write_text(specs)
    clusterctl("apply", "-f", str(file))


def state_of(lab: LabUnderTest, server: str) -> Path:
    return lab.directory / "servers" / server / "state"


def events(lab: LabUnderTest, server: str) -> list[dict[str, Any]]:
    lines = (state_of(lab, server) / "events.jsonl").read_text().split("\n")[:-1]
    return [json.loads(line) for line in lines]


def count(lab: LabUnderTest, *names: str, on: tuple[str, ...] = SERVERS) -> int:
    """Return how many events with these names the servers have emitted so far."""
    return sum(event["name"] in names for server in on for event in events(lab, server))


def holders(lab: LabUnderTest) -> list[str]:
    return [name for name in SERVERS if (state_of(lab, name) / "pair/holder.json").exists()]


def forked(lab: LabUnderTest) -> list[str]:
    return [name for name in SERVERS if (state_of(lab, name) / "pair/fork.json").exists()]


def condition(lab: LabUnderTest, server: str) -> str:
    _, text, _ = lab.run(server, "cat", "/run/clusterctl/pair/report.json")
    return str(json.loads(text or "{}").get("condition", ""))


def is_on(lab: LabUnderTest, server: str) -> bool:
    return power.read(lab.plan.node_directory(server)).running


def wait_mounted(lab: LabUnderTest, server: str) -> None:
    eventually(lambda: _is_mounted(lab, server), f"the mirror is mounted on {server}", WAIT_S)


def set_bmcs(lab: LabUnderTest, mode: str) -> None:
    for name in SERVERS:
        lab.lab("bmc", name, mode)


def mend(lab: LabUnderTest) -> None:
    """End every fault, and wait until the pair survives the next one."""
    lab.lab("heal")
    set_bmcs(lab, "ok")
    for name in SERVERS:
        if not is_on(lab, name):
            lab.lab("power", name, "on")
    wait = ("wait", "cluster/demo", "--for", "protected", "--timeout", "10s")
    eventually(
        lambda: (
            all(condition(lab, name) == "armed" for name in SERVERS)
            and clusterctl(*wait, check=False).returncode == 0
        ),
        "the pair is protected",
        WAIT_S,
    )


class Writer:
    """Writes a growing number to the mirror, and tells which one was acknowledged last."""

    def __init__(self, lab: LabUnderTest, server: str) -> None:
        self._told = lab.directory.parent / "told"
        lab.output(server, "rm", "-f", "/srv/data/counter")
        self._process: subprocess.Popen[bytes] = _count(lab, server, self._told)

    def __enter__(self) -> "Writer":
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.wait(30)

    @property
    def acknowledged(self) -> int:
        return _acknowledged(self._told)

    def goes_on(self) -> None:
        target = self.acknowledged + 50
        eventually(lambda: self.acknowledged > target, "writes are acknowledged", WAIT_S)
