"""The archive for support: what is in it, and what must never be."""

import json
from pathlib import Path

import pytest

from clusterctl.report import collect
from clusterctl.text.redact import Redactor
from reconciler.config import AgentConfig, dump_config
from reconciler.ports.store import Unavailable
from tests.clusterctl.notices.report_setup import unpacked
from tests.support.cli.fixtures import KEYS, WALL, FakeCluster
from tests.support.notices.given import document, event, secret


@pytest.mark.parametrize(
    "data",
    [
        {"environment": {"PGPASSWORD": "s3cret"}},
        {"headers": {"Authorization": "Bearer s3cret"}},
        ["app", "--api-key", "s3cret"],
        ["mysql", "-uroot", "-ps3cret"],
        ["curl", "-u", "me:s3cret"],
        "export DB_PASS='a s3cret'",
        r'{"reason": "{\"token\": \"s3cret\"}"}',
        "postgres://me:p@s3cret@db/shop",
        {"environment": {"SECRET_KEY_BASE": "s3cret"}},
        "DB_PASSWORD_PROD=s3cret",
        "ipmitool -p 623 -U me -P s3cret power status",
        ["redis-cli", "-a", "s3cret"],
        "ldapsearch -x -w s3cret",
        "sqlplus -s me/s3cret@shop",
        "requirepass s3cret",
        "https://chat.example.org/hooks/s3cret",
        "DSN=x;PWD=s3cret",
        "Authorization: Basic s3cret==",
        "ALTER USER me PASSWORD 's3cret'",
        "https://hooks.slack.com/services/s3cret",
        "-----BEGIN EC PRIVATE KEY-----\n2026-01-01 s3cret\n",
    ],
)
def test_a_secret_is_removed_and_listed(data: object) -> None:
    redactor = Redactor()
    if isinstance(data, list):
        redactor.learn(data)
    assert "s3cret" not in json.dumps(redactor.clean(data, "here")) + str(redactor.removed)
    assert redactor.removed.total() == 1


def test_what_only_speaks_of_secrets_stays() -> None:
    data = {"passwordFrom": {"file": "/x"}, "key": "run/a", "bypass": "wrong password? passed: 3"}
    data |= {"PASSWORD_FILE": "/x", "script": "TOKEN_PATH=/x /etc/hooks/start"}
    assert Redactor().clean(data, "") == data


def test_a_report_has_its_time_and_no_secret(cluster: FakeCluster, tmp_path: Path) -> None:
    place = json.dumps(secret(tmp_path, "s3cret-in-a-file"))
    text = document("Notifier", "chat", f"{{webhook: {{urlFrom: {place}}}}}")
    spec = "{group: web, type: application, command: [a, --token, 0s3cret]} # or s3cret2"
    text += document("Resource", "app", spec)
    assert cluster.applied().run("apply", "-f", cluster.file("x.yaml", text)).code == 0
    for ago, reason in ((9000, "early"), (900, "0s3cret or s3cret-in-a-file?"), (9, "late")):
        one = event("group_failed", WALL - ago, reason=reason)
        cluster.put(KEYS.event(one.id), one)
    path = tmp_path / "r.tar.gz"
    assert cluster.run("report", "--from", "1h", "--to", "1m", "--file", str(path)).code == 0
    files = unpacked(path)
    assert "s3cret" not in str(files)
    assert [line[-25:] for line in files["timeline.txt"].splitlines()] == [
        '"[removed] or [removed]?"'
    ]
    assert "specs/current.json Resource/app spec command" in files["removed.txt"]
    assert "missing: files on n3" in files["README.txt"]
    assert path.stat().st_mode & 0o777 == 0o600
    for wrong in (("--file", str(path)), ("--from", "noon"), ("--from", "1h", "--to", "2h")):
        assert cluster.run("report", *wrong).code == 2


def test_without_the_store_a_server_reports_its_own(cluster: FakeCluster, tmp_path: Path) -> None:
    cluster.store_errors.append(Unavailable("gone"))
    cluster.monkeypatch.setattr(collect, "DEFAULT_CONFIG", tmp_path / "agent.yaml")
    report = ("report", "--file", str(tmp_path / "r"))
    assert cluster.run(*report).code == 3
    places = {"state_directory": tmp_path, "run_directory": tmp_path}
    config = AgentConfig(cluster="demo", server="n1", endpoints=("http://memory:1",), **places)
    cluster.file("agent.yaml", dump_config(config))
    cluster.file("events.jsonl", event("session_lost", WALL - 5).to_bytes() + b'\n{"cut')
    assert "run `clusterctl report` on each server" in cluster.run(*report).err
    assert "session_lost" in unpacked(tmp_path / "r")["timeline.txt"]
