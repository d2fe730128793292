"""The socket, a Listener and `clusterctl console` on real agents, down to a lost quorum."""

import json
import re
import ssl
from collections.abc import Iterator
from pathlib import Path

import httpx2
import pytest

from tests.clusterctl.web.api.fixtures import MOVE, V1
from tests.support.lab.lab_under_test import SOURCE, LabUnderTest, eventually, needs_lab
from tests.support.notices.given import document
from tests.support.notices.lab_setup import ctl, owner, sidecars

pytestmark = [*needs_lab, pytest.mark.long, pytest.mark.timeout(400)]
CURL = ("curl", "-sS", "-m60", "--noproxy", "*")
SOCKET = "/run/clusterctl/api.sock"


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    top = tmp_path_factory.mktemp("api")
    with pytest.MonkeyPatch.context() as patch, LabUnderTest.running(top / "d") as made:
        patch.setenv("XDG_STATE_HOME", str(top))
        yield made


def client_for(lab: LabUnderTest) -> httpx2.Client:
    trust = ssl.create_default_context(cafile=lab.directory / "secrets/pki/ca.crt")
    return httpx2.Client(verify=trust, timeout=90, follow_redirects=True)


def enter(client: httpx2.Client) -> str:
    link = ctl("console", "--print-url").strip()
    client.get(link).raise_for_status()
    url = link.partition("/login")[0]
    client.headers["X-CSRF-Token"] = client.get(f"{url}{V1}/me").json()["csrf"]
    return url


def urls() -> dict[str, str]:
    return json.loads(ctl("get", "listener/console", "-o", "json"))[0]["status"]["urls"]


def test_a_new_cluster_without_specs_has_socket_and_console(tmp_path: Path) -> None:
    with LabUnderTest.running(tmp_path / "d", "--servers", "1", "--bare") as lab:
        words = ["clusterctl", "cluster", "init", "new", "--server", "n1"]
        for network in ("private", "public"):
            address = lab.plan.node("n1").addresses[network]
            words += ["--address", address, f"--{network}", lab.plan.cidr(network)]
        lab.output("n1", *words)
        eventually(lambda: lab.run("n1", "stat", "-c%a", SOCKET)[1] == "600\n", "the socket", 90)
        assert sidecars(lab, "n1") == []
        status = lab.output("n1", *CURL, "--unix-socket", SOCKET, f"http://localhost{V1}/status")
        assert json.loads(status)["revision"] == 0
        link = lab.output("n1", "clusterctl", "console", "--print-url").strip()
        assert "root@n1" in lab.output("n1", *CURL, "-fL", "-c/tmp/cookies", link)


def test_the_command_serves_a_console_that_applies_a_listener(lab: LabUnderTest) -> None:
    ctl("apply", str(SOURCE / "examples/01-web"))
    with client_for(lab) as client:
        url = enter(client)
        assert url.startswith("http://127.0.0.1:")
        assert enter(client) == url
        listener = document("Listener", "console", "{network: private, serve: [console, groups]}")
        client.post(f"{url}{V1}/apply", json={"yaml": listener}).raise_for_status()
    assert "stopped" in ctl("console", "--stop")
    eventually(lambda: len(urls()) == 3 and owner("web"), "all servers listen", 90)
    (pid,) = sidecars(lab, "n2")
    assert not re.search("grpc|argon2", lab.output("n2", "cat", f"/proc/{pid}/maps"))


def test_operations_do_what_their_plans_say(lab: LabUnderTest) -> None:
    first, second = (urls()[name] + V1 for name in ("n1", "n2"))
    with client_for(lab) as client:
        client.headers["Authorization"] = (
            "Bearer " + ctl("token", "create", "ci", "--role", "admin").strip()
        )
        for line in (
            *("move group/web", "stop group/web", "start group/web", "clear group/web"),
            *("drain server/n1", "undrain server/n1", "pause cluster", "resume cluster"),
            *("fence server/n3", "fence-on server/n3"),
        ):
            action, was = dict(zip(("verb", "target"), line.split(), strict=True)), owner("web")
            plan = client.post(f"{first}/operations/plan", json=action).json()
            assert plan.get("refusal") == "", plan
            sent = {
                "json": action | {"agreed": plan["digest"]},
                "headers": {"Idempotency-Key": line},
            }
            done, again = (client.post(f"{u}/operations", **sent).json() for u in (first, second))
            assert again == done | {"repeated": True}
            if done["operation"]:
                ended = client.get(f"{second}/operations/{done['operation']}?wait=60").json()
                assert ended["status"]["phase"] == "done", ended
            then = next((one["startsOn"] for one in plan["effects"]), was)
            eventually(lambda then=then: owner("web") == then, str(plan))
    ctl("wait", "server/n3", "--for", "online", "--timeout", "120s")


def test_a_session_outlives_its_server_and_the_quorum(lab: LabUnderTest) -> None:
    with client_for(lab) as client:
        eventually(lambda: sidecars(lab, "n3"), "n3 serves again")
        where, first = urls(), enter(client)
        assert first == where["n1"]
        (ticket,) = re.findall(r'name="ticket" value="(.*?)"', client.get(first).text)
        for dead, other in (("n1", "n2"), ("n2", "n3")):
            lab.lab("bmc", dead, "dead")
            lab.lab("crash", dead)
            sent = {"data": {"ticket": ticket}, "headers": {"Origin": first}}
            assert (
                client.post(f"{where[other]}/handover", **sent).raise_for_status().url.path == "/"
            )
        for url in (where["n3"], enter(client)):
            status = client.get(f"{url}{V1}/status").json()
            assert (bool(status["stale"]), status["groups"][0]["name"]) == (True, "web")
            assert client.post(f"{url}{V1}/operations", json=MOVE).status_code == 503
