"""The examples 23 to 25 in one lab, with HAProxy and Prometheus as their clients."""

import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import pytest

from tests.clusterctl.notices.report_setup import unpacked
from tests.support.lab.lab_under_test import SOURCE, LabUnderTest, eventually, in_process, needs_lab
from tests.support.notices.given import SERVERS, document
from tests.support.notices.lab_setup import ctl, notices, owner, shared, sidecars

PROGRAMS = ("haproxy", "prometheus", "promtool", "wget")
pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(not all(map(shutil.which, PROGRAMS)), reason=f"needs {PROGRAMS}"),
]
EXAMPLES = ("01-web", "23-notices", "24-load-balancer", "25-server-health")
BALANCER = SOURCE / "examples/24-load-balancer"
TOKEN = "0123456789abcdef"
PORT = 7480
MORE = document("Listener", "local", "{serve: [events], tokenFrom: {file: /srv/token}}") + document(
    "Notifier", "all", r'{groupInterval: 1s, script: {text: "#!/bin/sh\ncat >>/srv/all\n"}}'
)


def get(lab: LabUnderTest, url: str, *options: str, on: str = "client") -> str:
    command = ("wget", "-qO-", "--no-proxy", "-t1", "-T20", "--ca-certificate=/srv/ca.crt")
    return lab.run(on, *command, *options, url)[1]


def balanced(lab: LabUnderTest) -> str:
    return lab.run("client", "bash", "-c", "cat </dev/tcp/127.0.0.1/8000")[1].strip()


def until_polled(lab: LabUnderTest, server: str) -> None:
    """The poller waits for dead servers in each round, so HAProxy may see a new owner first."""
    answers = shared(lab, "answers")
    eventually(lambda: answers.read_text().split()[-1:] == [server], f"the poller reaches {server}")


def start(lab: LabUnderTest, command: str) -> None:
    lab.output("client", "sh", "-c", f"setsid {command} >>/srv/client.log 2>&1 </dev/null &")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    shown = [("status",), ("events", "--severe")]
    with LabUnderTest.running(tmp_path_factory.mktemp("lab") / "d", shown=shown) as lab:
        ctl("apply", "-f", str(SOURCE / "examples/01-web"))
        eventually(lambda: owner("web"), "web is online", 90)
        assert sidecars(lab, "n1") == []
        for name, text in {"token": TOKEN, "more.yaml": MORE, "all": ""}.items():
            shared(lab, name).write_text(text)
        lab.output("n1", "cp", "/etc/clusterctl/pki/ca.crt", "/srv")
        examples = [str(SOURCE / "examples" / name) for name in EXAMPLES]
        ctl("apply", *examples, str(shared(lab, "more.yaml")))
        shutil.copy(BALANCER / "haproxy.cfg", shared(lab, ""))
        start(lab, "haproxy -f /srv/haproxy.cfg")
        eventually(lambda: ctl("get", "listeners").count("://") == 6, "all listen", 90)
        yield lab


def test_every_server_can_send(lab: LabUnderTest) -> None:
    assert len(json.loads(ctl("notify", "test", "-o", "json"))) == 9
    assert sorted(one["sender"] for one in notices(lab, "sent this test message")) == list(SERVERS)


def test_prometheus_reads_the_metrics_and_the_dashboards_queries(lab: LabUnderTest) -> None:
    text = get(lab, "https://10.77.2.11:7480/metrics")
    assert "clusterctl_heartbeat_up" in text
    subprocess.run(["promtool", "check", "metrics"], input=text.encode(), check=True)
    config = (BALANCER / "prometheus.yml.example").read_text().replace("15s", "5s")
    shutil.copytree(SOURCE / "packaging/monitoring", shared(lab, "monitoring"))
    shared(lab, "prometheus.yml").write_text(config.replace("/usr/share/doc/clusterctl", "/srv"))
    options = "--storage.tsdb.path=/tmp/p --web.listen-address=127.0.0.1:9090"
    start(lab, f"prometheus --config.file=/srv/prometheus.yml {options}")

    def query(expression: str) -> Any:
        said = get(lab, f"http://127.0.0.1:9090/api/v1/query?{urlencode({'query': expression})}")
        return json.loads(said)["data"]["result"] if said else None

    eventually(lambda: query("count(clusterctl_status) == 3"), "all are scraped", 90)
    for panel in json.loads(shared(lab, "monitoring/dashboard.json").read_text())["panels"]:
        found = query(panel["targets"][0]["expr"].replace("$cluster", lab.plan.name))
        may_be_empty = panel["title"].startswith(("Mirrors", "Warnings"))
        assert found or (may_be_empty and found == []), panel["title"]


def test_a_failure_posted_over_http_moves_the_group(lab: LabUnderTest) -> None:
    before, body = owner("web"), json.dumps({"monitor": "web-outside", "message": "no checkout"})
    options = (f"--header=Authorization: Bearer {TOKEN}", f"--post-data={body}")
    assert "failure_posted" in get(lab, "http://127.0.0.1:7480/events", *options, on="n3")
    eventually(lambda: notices(lab, "RESOLVED group/web"), "people hear that it runs again")
    assert owner("web") != before
    assert len(notices(lab, "failure posted: no checkout")) == 1


def test_groups_leave_an_unhealthy_server_but_never_the_last(lab: LabUnderTest) -> None:
    def remount(mode: str, *servers: str) -> None:
        for server in servers:
            lab.output(server, "mount", "-o", f"remount,bind,{mode}", "/tmp")

    remount("ro", "n2", "n3")
    eventually(lambda: ctl("events", "--name", "monitor_parked").count("health") == 2, "both ill")
    remount("ro", "n1")
    eventually(lambda: ctl("status").count("no healthy server can run the group") >= 2, "both stay")
    assert owner("shop") == "n1"
    remount("rw", "n3")
    eventually(lambda: balanced(lab) == "n3", "the group goes to the one that is well again")
    remount("rw", "n1", "n2")
    eventually(lambda: in_process("status", "--check")[0] == 0, "it ends by itself")


def test_a_report_has_all_servers_and_not_the_token(lab: LabUnderTest) -> None:
    ctl("event", "post", f"somebody pasted {TOKEN}")
    said = lab.output("n1", "clusterctl", "report", "--file", "/srv/report", "-o", "json")
    files = unpacked(shared(lab, "report"))
    assert json.loads(said)["missing"] == []
    assert "somebody pasted [removed]" in files["timeline.txt"]
    assert files["timeline.txt"].count("agent_started") == 3
    assert all("group_online" in files[f"logs/{n}/clusterctl-agent.log"] for n in ("n1", "n3"))
    assert "Traceback" not in str(files)
    assert json.loads(files["specs/r2.json"])["Group/shop"] is None


def test_without_the_store_clients_are_served_and_people_told(lab: LabUnderTest) -> None:
    here = owner("shop")
    stores = [pid for name in SERVERS for pid in lab.server(name)["processes"]["etcd"]]
    try:
        for pid in stores:
            os.kill(pid, signal.SIGSTOP)
        url = f"https://{lab.plan.server(here).addresses['public']}:7480"
        lost = f'agent_session{{cluster="{lab.plan.name}",server="{here}"}} 0'
        eventually(lambda: lost in get(lab, f"{url}/metrics"), "the permit is gone", 60)
        eventually(lambda: balanced(lab) == here and get(lab, f"{url}/groups/shop"), "it serves")
        eventually(lambda: notices(lab, "only its own events"), "the servers tell by themselves")
        lab.output("n1", "clusterctl", "report", "--file", "/srv/alone")
        assert "session_renewal_failed" in unpacked(shared(lab, "alone"))["timeline.txt"]
    finally:
        for pid in stores:
            os.kill(pid, signal.SIGCONT)
    eventually(lambda: in_process("status", "--check")[0] == 0, "all is well again", 90)


def test_when_owner_and_sender_dies_others_serve_tell_and_light_it(lab: LabUnderTest) -> None:
    victim = json.loads(ctl("describe", "notifier/all", "-o", "json"))["status"]["sender"] or "n1"
    shutil.copy(Path(__file__).with_name("poller.py"), shared(lab, ""))
    start(lab, "python3 -S /srv/poller.py")
    eventually(lambda: shared(lab, "answers").exists(), "the poller runs")
    if owner("shop") != victim:
        ctl("move", "shop", "--to", victim)
    eventually(lambda: balanced(lab) == victim, "HAProxy follows a move")
    until_polled(lab, victim)
    light = lab.plan.node_directory(victim) / "identify"
    light.write_text("")
    lab.lab("crash", victim)
    eventually(lambda: balanced(lab) not in ("", victim), "HAProxy follows a failover", 60)
    eventually(lambda: notices(lab, f"server/{victim}: fence confirmed"), "another server tells")
    eventually(lambda: notices(lab, f" s; {victim} was fenced"), "the outcome is told")
    told = notices(lab, f" s; {victim} was fenced")[0]
    assert f"failed over from {victim} to " in told["title"]
    assert f" s; {victim} was fenced" in told["title"]
    assert f"shop failed over from {victim}" in ctl("status")
    eventually(lambda: light.read_text().startswith("0"), "its light was on, and is off", 90)
    second = owner("shop")
    until_polled(lab, second)
    lab.lab("pause", second)
    eventually(lambda: balanced(lab) not in ("", second), "HAProxy leaves a paused server", 60)
    eventually(lambda: owner("shop") not in (None, second), "the new owner reports the group")
    until_polled(lab, owner("shop"))
    shared(lab, "stop").touch()
    # Two servers that say 200 at the same time would take turns here.
    turns = shared(lab, "answers").read_text().split()
    assert turns[-3:] == [victim, second, owner("shop")]
    assert len(turns) <= 4


def test_load_balancers_are_answered_while_the_agent_restarts(lab: LabUnderTest) -> None:
    eventually(lambda: owner("shop"), "shop is online")
    server = owner("shop")
    url = f"https://{lab.plan.server(server).addresses['public']}:{PORT}/groups/shop"
    eventually(lambda: '"serving":true' in get(lab, url), "it answers")
    before, reasons = set(sidecars(lab, server)), []

    def is_replaced() -> bool:
        answer = json.loads(get(lab, url) or "{}")
        assert answer.get("serving"), (answer, reasons)
        reasons.append(answer["reason"])
        return not answer["reason"] and not before & set(sidecars(lab, server))

    lab.lab("kill", f"{server}/agent")
    eventually(is_replaced, "the next agent answers", 90)
    assert "the agent is restarting" in reasons


def test_sidecars_come_back_and_end_with_their_objects(lab: LabUnderTest) -> None:
    server = owner("shop")
    eventually(lambda: len(sidecars(lab, server)) == 2, "both run")
    before = sidecars(lab, server)
    lab.output(server, "kill", "-9", *before)
    eventually(lambda: len(set(sidecars(lab, server)) - set(before)) == 2, "both are back")
    before = sidecars(lab, server)
    lab.lab("kill", f"{server}/agent")
    eventually(lambda: not set(sidecars(lab, server)) & set(before), "they end with the agent")
    eventually(lambda: len(sidecars(lab, server)) == 2, "the next agent has its own", 90)
    for name in ("listener/local", "listener/public"):
        ctl("delete", name)
    eventually(lambda: len(sidecars(lab, server)) == 1, "the HTTP process has ended")
