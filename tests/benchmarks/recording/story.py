"""Takes the agent `Recorder` through the same events under Pacemaker and under clusterctl."""

import shutil
from pathlib import Path
from xml.etree.ElementTree import Element

from clusterctl.lab.demo.story import Lab
from tests.benchmarks import pacemaker, place
from tests.benchmarks.managers import Clusterctl, Manager, Pacemaker
from tests.support.lab.lab_under_test import eventually

AGENT = Path(__file__).with_name("Recorder")
STATE = "/run/recorded-role"
WAIT_S = 120.0
SPECS = """apiVersion: clusterctl/v1
kind: Group
metadata: {name: db}
spec: {}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: recorded}
spec: {group: db, type: ocf, agent: "test:Recorder", runs: primary-replica}
"""


def _workload(whole: Element) -> None:
    actions = dict.fromkeys(("start", "stop", "promote", "demote", "notify", "monitor"), 60)
    pacemaker.add_promotable(whole, "recorded", "test:Recorder", {}, actions, monitor_s=2)


def under_pacemaker() -> str:
    with place.lab_of("default", "", "--bare") as lab:
        return _record(Pacemaker(lab, "recorded-clone", _workload, tuned=False))


def under_clusterctl() -> str:
    with place.lab_of("default", "") as lab:
        return _record(Clusterctl(lab, "db", SPECS))


def _record(manager: Manager) -> str:
    """Return the recording, with a line `# EVENT` before the calls that each event has caused."""
    lab, file = manager.lab, manager.lab.directory / "shared/recording"
    agent = lab.directory / "shared/agents/test" / AGENT.name
    agent.parent.mkdir(parents=True)
    shutil.copyfile(AGENT, agent)
    agent.chmod(0o755)
    for server in place.SERVERS:
        _install(lab, server)

    def fail(server: str, state: str) -> None:
        place.run_on(lab, server, "sh", "-c", f"echo {state} >{STATE}.new; mv {STATE}.new {STATE}")

    def bring_back(server: str) -> None:
        manager.boot(server)
        _install(lab, server)
        manager.rejoin(server)

    # The last column has a letter for each server: primary, replica, or stopped.
    events = (
        ("start", manager.start, "prr"),
        ("switchover", lambda: manager.switch_over("n2"), "rpr"),
        ("replica fails", lambda: fail("n3", "failed"), "rpr"),
        ("primary fails", lambda: fail("n2", "failed-primary"), "rpr"),
        ("crash", lambda: manager.crash("n2"), "p-r"),
        ("return", lambda: bring_back("n2"), "prr"),
        ("stop", manager.stop, "---"),
    )
    try:
        for name, cause, roles in events:
            with file.open("a") as appended:
                appended.write(f"# {name}\n")
            cause()
            _wait_for(manager, file, name, roles)
    except BaseException:
        print(file.read_text())
        raise
    return file.read_text()


def _wait_for(manager: Manager, file: Path, event: str, roles: str) -> None:
    """Wait until something has happened, and two monitors since have reported each role."""
    codes = {"p": "code=8", "r": "code=0"}

    def is_over() -> bool:
        lines = [line.split("\t") for line in file.read_text().rpartition("# ")[2].splitlines()[1:]]
        acted = [n for n, line in enumerate(lines) if line[2] not in ("monitor", "validate-all")]
        return bool(acted) and all(
            lines[acted[-1] :].count([server, "end", "monitor", codes[role]]) >= 2
            for server, role in zip(place.SERVERS, roles, strict=True)
            if role in codes
        )

    eventually(is_over, f"the roles are {roles} after the event {event!r}", WAIT_S)
    manager.settle()


def _install(lab: Lab, server: str) -> None:
    """Give the server the agent. The mount is gone after its next boot."""
    place.run_on(lab, server, "mount", "--bind", "/srv/agents", "/usr/lib/ocf/resource.d")
