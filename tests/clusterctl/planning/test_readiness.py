"""People learn what a server lacks before it is needed: status, describe, doctor, diff, apply."""

import json

import pytest

from reconciler.decide.records.readiness import Inquiry, Lack, LackCode
from tests.support.cli.fixtures import KEYS, FakeCluster, SteadyClock
from tests.support.memory_store import MemoryStore
from tests.support.planning.readiness_setup import APP, NEW, report

SENTENCE = "web can't go to n2: /usr/bin/app is missing on that server (n1 has it)"


@pytest.fixture
def reported(cluster: FakeCluster) -> FakeCluster:
    cluster.online()
    report(cluster, "n1")
    report(cluster, "n2", APP)
    return cluster


def test_status_and_describe_name_it(reported: FakeCluster) -> None:
    assert f"group/web: {SENTENCE}" in reported.run("status").out
    checked = reported.run("status", "--check")
    assert checked.code == 1
    assert SENTENCE in checked.out
    assert f"not ready: {SENTENCE}" in reported.run("describe", "group/web").out
    (web,) = json.loads(reported.run("get", "group/web", "-o", "json").out)
    (found,) = web["status"]["notReady"]
    assert found == {
        "server": "n2",
        "text": SENTENCE,
        "lacks": [{"code": "program", "name": "/usr/bin/app"}],
    }


def test_it_is_another_sentence_where_the_group_runs(reported: FakeCluster) -> None:
    report(reported, "n1", APP)
    report(reported, "n2")
    text = "web can't start again on n1: /usr/bin/app is missing on that server (n2 has it)"
    assert text in reported.run("status").out


def test_old_reports_are_not_believed(reported: FakeCluster) -> None:
    report(reported, "n2", APP, boot_id="an earlier boot")
    assert "can't go" not in reported.run("status").out


@pytest.mark.parametrize(
    ("lack", "sentence"),
    [
        (Lack(code="user", name="app"), "user app is missing on that server (n1 has it)"),
        (
            Lack(code="port", name="127.0.0.1:80"),
            "another program listens on 127.0.0.1:80 on that server",
        ),
        (
            Lack(code="subnet", name="10.9.9.9"),
            "no interface on that server has a subnet that contains",
        ),
        (Lack(code="other", name="app", detail="no answer"), "app: no answer"),
        (Lack(code="of-tomorrow", name="x"), "of-tomorrow x is missing on that server (n1 has it)"),
    ],
)
def test_each_lack_has_a_sentence(reported: FakeCluster, lack: Lack, sentence: str) -> None:
    report(reported, "n2", lack)
    assert f"web can't go to n2: {sentence}" in reported.run("status").out


def test_doctor_names_lacks_and_differences(reported: FakeCluster) -> None:
    for server, number in (("n1", "1.22"), ("n2", "1.24")):
        facts = {"web-server": {"program nginx": f"nginx {number}"}}
        report(reported, server, *([APP] if server == "n2" else []), facts=facts)
    said = {
        (c["id"], c["subject"]): c for c in json.loads(reported.run("doctor", "-o", "json").out)
    }
    assert said["readiness", "n1"]["result"] == "PASS"
    assert said["readiness", "n2"]["reason"] == SENTENCE
    text = "program nginx differs: nginx 1.22 on n1, nginx 1.24 on n2 (for web-server)"
    assert said["versions", "cluster"]["reason"] == text


def answering(cluster: FakeCluster, **lacks: tuple[Lack, ...]) -> None:
    """Each server answers inquiries about resource `queue`."""

    async def work() -> None:
        async for batch in MemoryStore(cluster.state, SteadyClock()).watch(f"{KEYS.run}inquiries/"):
            for key, item in batch.changes:
                if item is not None:
                    assert list(Inquiry.from_bytes(item.value).resources) == ["queue"]
                    for server, found in lacks.items():
                        answers = {KEYS.parse(key)[2]: {"queue": found}}
                        report(cluster, server, answers=answers)

    cluster.background.append(work)


@pytest.mark.parametrize("command", ["diff", "apply"])
def test_resources_are_checked_before_they_are_applied(reported: FakeCluster, command: str) -> None:
    answering(reported, n1=(), n2=(APP,))
    result = reported.run(command, "-f", reported.file("queue.yaml", NEW))
    assert result.code == (1 if command == "diff" else 0)
    assert f"queue.yaml:4:1  warning: spec: {SENTENCE} [W0628]" in result.err
    assert reported.records(f"{KEYS.run}inquiries/") == {}


def test_nobody_waits_for_agents_that_never_report(cluster: FakeCluster) -> None:
    cluster.online()
    result = cluster.run("apply", "-f", cluster.file("queue.yaml", NEW))
    assert (result.code, result.err) == (0, "")


def test_a_server_that_does_not_answer_delays_an_apply_and_stops_nothing(
    reported: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("clusterctl.planning.rules.readiness_rules.REPLY_TIMEOUT_S", 0.2)
    answering(reported, n2=(APP,))
    result = reported.run("apply", "-f", reported.file("queue.yaml", NEW))
    assert result.code == 0
    assert "web can't go to n2: /usr/bin/app is missing on that server [W0628]" in result.err
    text = "n1 did not report missing prerequisites within 0.2 s; "
    text += "clusterctl status will show them later"
    assert f"queue.yaml:4:1  warning: spec: {text} [W0629]" in result.err


def test_a_renamed_resource_is_not_in_its_own_way(cluster: FakeCluster) -> None:
    new = NEW.replace("]}", "], startedWhen: {address: 127.0.0.1, port: 80}}")
    old = cluster.online().file("old.yaml", new.replace("queue", "old"))
    assert cluster.run("apply", old, "--source", "mine").code == 0
    report(cluster, "n1")
    report(cluster, "n2")
    taken = (Lack(code=LackCode.PORT, name="127.0.0.1:80"),)
    answering(cluster, n1=taken, n2=taken)
    plan = ("plan", cluster.file("new.yaml", new), "--source", "mine")
    assert "on n1: another program" in cluster.run(*plan).err
    said = cluster.run(*plan, "--prune", "--stop").err
    assert (said.count("W0628"), "to n2: another program" in said) == (1, True)
