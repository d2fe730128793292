"""Notifiers, Listeners and posts as a user writes them, and as the pages show them."""

import re
from pathlib import Path

import pytest

from clusterctl.notices.channels import lamp
from clusterctl.notices.service import NoticeService
from clusterctl.web.series import METRICS
from reconciler.decide.records import Session
from reconciler.decide.records.notices import Delivery, ListenerStatus, PostedFailure
from reconciler.plugin import Registry, installed
from tests.support.cli.fixtures import KEYS, FakeCluster, TestPdu
from tests.support.notices.given import FakeAgent, connection, document, event, notifier

ROOT = Path(__file__).parents[3]
MATRIX = "format: matrix, url: 'https://a.example', tokenFrom: {env: A}"


@pytest.mark.parametrize(
    ("kind", "spec", "said"),
    [
        ("Notifier", "{syslog: {}, identify: true}", "found syslog and identify"),
        ("Notifier", "{syslog: {host: 'a:514'}}", "leave the port out"),
        ("Notifier", "{syslog: {}, routes: [{groups: [wbe]}]}", "did you mean 'web'"),
        ("Notifier", "{syslog: {}, routes: [{events: [group_faild]}]}", "'group_failed'"),
        ("Notifier", "{syslog: {}, routes: [{hours: 8-18}]}", "such as 08:00-18:00"),
        ("Notifier", "{syslog: {}, timeZone: Asia/Tokio}", "'Asia/Tokyo'"),
        ("Notifier", "{webhook: {url: 'http://a.example'}}", "use https"),
        ("Notifier", "{webhook: {url: 'https://a:s3cret@a.example'}}", "use urlFrom"),
        ("Notifier", '{mail: {host: a, from: a@b, to: ["a@b\\nBcc: c"]}}', "not a mail address"),
        ("Notifier", "{snmp: {host: a, user: b}}", "user and passwordFrom"),
        ("Notifier", "{webhook: {url: 'https://hooks.slack.com/s3cret'}}", "use urlFrom"),
        ("Notifier", f"{{webhook: {{{MATRIX}, room: '#ops:a'}}}}", "a Matrix room ID"),
        ("Notifier", "{mail: {host: a, port: 465, from: a@b, to: [a@b]}}", "tls: implicit"),
        ("Notifier", "{syslog: {transport: udp}}", "set `host`"),
        ("Notifier", "{syslog: {host: a, port: 514}}", "transport: udp"),
        ("Listener", "{port: 2379}", "belongs to the store"),
        ("Listener", "{serve: [events]}", "needs tokenFrom"),
        ("Listener", "{network: pubic}", "'public'"),
    ],
)
def test_a_mistake_is_refused_at_its_line(
    cluster: FakeCluster, kind: str, spec: str, said: str
) -> None:
    result = cluster.applied().run("apply", "-f", cluster.file("x.yaml", document(kind, "x", spec)))
    assert (result.code, "x.yaml:5:" in result.err) == (2, True), result.err
    assert said in result.err
    assert "s3cret" not in result.err


def test_the_yaml_of_the_pages_applies_and_its_trouble_is_shown(cluster: FakeCluster) -> None:
    pages = "".join(
        (ROOT / f"docs/guides/{name}.md").read_text() for name in ("notifications", "metrics")
    )
    text = "---\n".join(re.findall(r"```yaml\n(.*?)```", pages, re.DOTALL))
    assert cluster.applied().run("apply", "-f", cluster.file("x.yaml", text)).code == 0
    cluster.online().put(KEYS.delivery("ops"), Delivery(failures=1, error="n1: no", waiting=4))
    cluster.put(KEYS.listener_status("n2", "machines"), ListenerStatus(error="in use"))
    status = cluster.run("status").out
    assert "sending fails from n1: no; queued events: 4" in status
    assert "n2 cannot listen: in use" in status
    assert re.search(r"ops +mail +.*failed +0 +4", cluster.run("get", "notifiers").out)
    assert "in use" in cluster.run("describe", "listener/machines").out
    assert "not of type lamp" in cluster.run("notify", "off", "ops").err
    for server in ("n1", "n2", "n3"):
        cluster.remove(KEYS.session(server))
    assert cluster.run("delete", "notifier/ops").code == 0
    assert "sending fails" not in cluster.run("status").out


def test_new_kinds_wait_until_no_agent_of_the_first_release_runs(cluster: FakeCluster) -> None:
    file = cluster.file("x.yaml", document("Listener", "x", "{network: private}"))
    cluster.applied().put(
        KEYS.session("n2"), Session(server="n2", boot_id="b", incarnation="i", lease=1)
    )
    result = cluster.run("apply", "-f", file)
    assert (result.code, "agent of n2 is too old" in result.err) == (5, True)
    assert cluster.run("check", "-f", file).code == 0


def test_page_rules_and_dashboard_name_the_metrics_that_exist() -> None:
    page = (ROOT / "docs/guides/metrics.md").read_text()
    assert "".join(f"| `{name}` | {a} | {b} |\n" for name, (a, b) in METRICS.items()) in page
    shipped = "".join(file.read_text() for file in (ROOT / "packaging/monitoring").iterdir())
    assert set(re.findall(r"clusterctl_(\w+)", shipped)) <= set(METRICS)


def test_a_failure_is_posted_where_its_target_runs(cluster: FakeCluster) -> None:
    known = installed()
    cluster.catalogue = Registry(known.resource_types(), known.monitor_types(), [TestPdu])
    text = document("Monitor", "outside", "{type: mrw, target: resource/web-ip}")
    assert cluster.applied().run("apply", "-f", cluster.file("m.yaml", text)).code == 0
    post, key = ("event", "post", "--monitor", "outside"), KEYS.post("outside", "n1")
    assert cluster.run(*post, "nowhere").code == 5
    assert cluster.online().run(*post, "elsewhere", "--server", "n2").code == 5
    assert [cluster.run(*post, text).code for text in ("", "x" * 1001)] == [2, 2]
    assert "'outside'" in cluster.run("event", "post", "--monitor", "outsid", "x").err
    assert not cluster.records(KEYS.events)
    assert cluster.run(*post, "bro\x1bken").code == 0
    failure = PostedFailure.from_bytes(cluster.records(key)[key])
    assert (failure.message, failure.epochs) == ("bro ken", {"web": 3})
    assert "failure_cleared" in cluster.run(*post, "--clear").out
    assert not cluster.records(key)


def test_a_lamp_is_switched_off_by_the_server_that_reaches_it(cluster: FakeCluster) -> None:
    file = cluster.file("x.yaml", document("Notifier", "lamp", "{lamp: {host: 127.0.0.1}}"))
    assert cluster.applied().run("apply", "-f", file).code == 0
    cluster.online().put(KEYS.delivery("lamp"), Delivery(sender="n2"))
    agent = FakeAgent("n2", notifiers={"lamp": notifier(lamp={"host": "127.0.0.1"})})
    agent.setup = agent.setup.model_copy(update={"revision": 2})

    def emit(name: str, **fields: object) -> None:
        answer = event(name, by="n2", **fields)
        cluster.put(KEYS.event(answer.id), answer)

    async def run_command(_channel: object, command: str) -> str:
        return f"took {command}"

    cluster.monkeypatch.setattr(agent, "emit", emit)
    cluster.monkeypatch.setattr(lamp, "run_command", run_command)
    cluster.background.append(NoticeService(agent, connection(cluster.state)).run)
    result = cluster.run("notify", "off", "lamp")
    assert result.code == 0
    assert re.search(r"lamp +n2 .*ok +took clear", result.out)
