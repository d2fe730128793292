"""What does not prevent a start is a warning in apply, doctor and status."""

import pytest

from reconciler.decide.records.readiness import Findings, ReadinessWarning
from reconciler.resources.application import Application
from tests.support.cli.fixtures import KEYS, FakeCluster, SteadyClock
from tests.support.memory_store import MemoryStore
from tests.support.planning.readiness_setup import NEW, report

ENABLED = ReadinessWarning(code="at-boot", text="it starts at boot")
CONTAINER = ReadinessWarning(code="container", text="it uses docker", needs_action=False)


def test_status_shows_what_needs_action_and_doctor_everything(cluster: FakeCluster) -> None:
    report(cluster.online(), "n2", warnings={"web-server": (ENABLED, CONTAINER)})
    status = cluster.run("status").out
    assert "n2: it starts at boot" in status
    assert "docker" not in status
    assert "can't go" not in status
    assert "n2: it uses docker" in cluster.run("doctor").out


@pytest.mark.parametrize("has_disk", [True, False])
def test_apply_warns_of_gaps_and_user_ids(
    cluster: FakeCluster, has_disk: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def answer() -> None:
        async for batch in MemoryStore(cluster.state, SteadyClock()).watch(f"{KEYS.run}inquiries/"):
            for name in (KEYS.parse(key)[2] for key, item in batch.changes if item):
                for server, uid in (("n1", "uid 998"), ("n2", "uid 999")):
                    found = {"queue": Findings(warnings=(CONTAINER,), facts={"user app": uid})}
                    report(cluster, server, answers={name: {"queue": ()}}, findings={name: found})

    report(cluster.online(), "n1")
    report(cluster, "n2")
    cluster.background.append(answer)
    monkeypatch.setattr(Application, "one_writer", has_disk)
    result = cluster.run("apply", "-f", cluster.file("queue.yaml", NEW))
    assert result.code == 0
    assert "n1, n2: it uses docker [W0645]" in result.err
    assert ("user app has uid 999 on n2, but uid 998 on n1" in result.err) is has_disk
