"""For how long a guest is paused by a live migration, and what the pause consists of.

Both QEMUs log each change of their run state, with the time of this machine's one clock.
"""

import json
import re
from collections.abc import Iterator
from datetime import datetime
from typing import Any

from clusterctl.lab.demo.story import Lab
from tests.benchmarks import machine, place
from tests.support.guests import libvirt_lab
from tests.support.guests.tiny import boots, put_into_lab
from tests.support.lab.groups import document, until
from tests.support.lab.lab_under_test import LabUnderTest

QEMU = {
    "memory": "96MiB",
    "program": "/srv/vm/qemu",
    "disks": [{"image": "/srv/vm/disk"}],
    "arguments": [
        *("-kernel", "/srv/vm/kernel", "-initrd", "/srv/vm/initramfs"),
        *("-append", "console=ttyS0 quiet panic=-1"),
        *("-trace", "runstate_set", "-msg", "timestamp=on"),
    ],
}
LOGS = {False: "/run/clusterctl/runners/mail/output.log", True: "/var/log/libvirt/qemu/mail.log"}


def measure(runs: int, *, libvirt: bool) -> Iterator[dict[str, Any]]:
    """Move the tiny guest back and forth."""
    with place.lab_of("default", "", *(["--systemd"] if libvirt else [])) as lab:
        put_into_lab(lab.directory)
        if libvirt:
            libvirt_lab.set_up(lab.directory, "n1", "n2")
        spec = {"domain": "mail"} if libvirt else QEMU
        resource = document("Resource", "mail", group="mail", type="vm", migration={}, **spec)
        place.apply(lab, document("Group", "mail", servers=["n1", "n2"]) + resource)
        until(lambda: boots(lab.directory), "the guest has booted")
        source, target = "n1", "n2"
        for number in range(runs):
            place.quiet()
            lab.clusterctl("move", "mail", "--to", target, "--timeout", "120s")
            name = "migration-libvirt" if libvirt else "migration"
            yield {"benchmark": name, "run": number, **_pause(lab, LOGS[libvirt], source, target)}
            source, target = target, source


def _pause(lab: Lab, log: str, source: str, target: str) -> dict[str, Any]:
    events = json.loads(lab.clusterctl("events", "-o", "json"))
    failed = [each["fields"] for each in events if each["name"] == "resource_not_migrated"]
    assert not failed, failed
    last = {each["name"]: each["at_wall"] for each in events}
    sender, receiver = (_states(lab, server, log) for server in (source, target))
    ends = {
        "rest_of_memory": last["resource_migrated"],
        "group_stopped": last["group_stopped"],
        "change_of_owner": min(last["group_granted"], receiver["running", "entered"]),
        "resume": receiver["running", "entered"],
    }
    began = before = sender["running", "left"]
    parts = {}
    for name, at in ends.items():
        parts[name], before = round((at - before) * 1000, 1), at
    return {"value": round((before - began) * 1000, 1), "parts_ms": parts, "load": machine.load()}


def _states(lab: Lab, server: str, log: str) -> dict[tuple[str, str], float]:
    """Return when the QEMU of a server last entered and left each run state."""
    text, found = LabUnderTest(lab.directory).output(server, "cat", log), {}
    for at, old, new in re.findall(r"([-\d:.TZ]+)[: ]runstate_set .*\((.*)\).*\((.*)\)", text):
        wall = datetime.fromisoformat(at).timestamp() if "T" in at else float(at)
        found[old, "left"] = found[new, "entered"] = wall
    return found
