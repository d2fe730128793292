"""The first server is lost and replaced, then the CA is rotated; the service is never stopped."""

import json
import shlex
from collections.abc import Iterator

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.system.integration.life_lab_setup import pids

pytestmark = [*needs_lab, pytest.mark.long]

NAMES = ("n1", "n2", "n3")
SERVICES = ("agent", "enrolment", "etcd")
HOME = "/etc/clusterctl"


@pytest.fixture
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    options = ("--servers", "3", "--profile", "no-realtime")
    with LabUnderTest.running(tmp_path_factory.mktemp("first") / "d", *options) as made:
        yield made


def shell(lab: LabUnderTest, server: str, line: str) -> str:
    return lab.output(server, "sh", "-c", line)


def events(lab: LabUnderTest, name: str) -> int:
    paths = [lab.directory / "servers" / each / "state/events.jsonl" for each in NAMES[1:]]
    lines = [line for path in paths for line in path.read_text().splitlines()]
    return sum(json.loads(line)["name"] == name for line in lines)


@pytest.mark.timeout(900)
def test_no_server_is_special(lab: LabUnderTest) -> None:
    clusterctl("apply", "examples/01-web")
    clusterctl("drain", "n1")
    clusterctl("wait", "group/web", "--for", "online", "--timeout", "60s")
    service = [pids(lab, name) for name in NAMES]
    assert any(service)
    replace_first_server(lab)
    rotate_ca(lab)
    assert [pids(lab, name) for name in NAMES] == service
    assert events(lab, "fence_requested") == 0
    shell(lab, "n1", "clusterctl undrain n1 && clusterctl move group/web --to n1")


def replace_first_server(lab: LabUnderTest) -> None:
    clusterctl("pause", "--for", "10m")
    shell(lab, "n1", f"mkdir -p {HOME}/disabled; cd {HOME}/disabled; touch {' '.join(SERVICES)}")
    for service in SERVICES:
        lab.lab("kill", f"n1/{service}")
    shell(
        lab, "n1", f"cp -a {HOME} /srv/lost; rm -r {HOME}/pki {HOME}/*.* /var/lib/clusterctl/etcd"
    )
    shell(lab, "n1", f"rm {HOME}/disabled/*")
    shell(lab, "n2", "clusterctl cluster token --server n1 --replace >/srv/token")
    own = lab.plan.node("n1").addresses
    addresses = (f"--address={own[network]}" for network in ("private", "public"))
    join = f"clusterctl cluster join - --server n1 {shlex.join(addresses)} -o json </srv/token"
    assert json.loads(shell(lab, "n1", join))["changed"]
    keys = f"cat {HOME}/pki/* {HOME}/cluster.key"
    before = shell(lab, "n1", keys)
    for again in (join, f"{join} --discard-store"):
        assert not json.loads(shell(lab, "n1", again))["changed"]
    assert shell(lab, "n1", keys) == before
    clusterctl("wait", "server/n1", "--for", "online", "--timeout", "60s")
    clusterctl("resume", "--yes")


def rotate_ca(lab: LabUnderTest) -> None:
    # It trusts whichever CA is present, so only the store can refuse it.
    lost = f"cp {HOME}/pki/ca.crt /srv/lost/pki; "
    lost += "clusterctl get servers --context /srv/lost/context.yaml"
    shell(lab, "n2", lost)
    rotate = ("clusterctl", "cluster", "rotate-ca")
    assert lab.run("n2", *rotate)[0] == 5
    assert "departed-keys" in lab.run("n2", "clusterctl", "doctor")[1]
    for server, options in (("n2", ("--yes-i-mean", lab.plan.name)), ("n3", ())):
        code, _, error = lab.run(server, *rotate, *options)
        assert (code, "must be restarted on these servers: n1, n2, n3" in error) == (5, True), error
        for name in NAMES:
            shell(lab, name, "clusterctl cluster refresh")
    assert "former keys no longer work" in lab.output("n1", *rotate)
    assert lab.run("n2", "sh", "-c", lost)[0] != 0
    assert "departed-keys" not in lab.run("n2", "clusterctl", "doctor")[1]

    def is_spread() -> bool:
        checks = json.loads(lab.run("n1", "clusterctl", "doctor", "-o", "json")[1])
        return any(each["reason"] == "the CA key is on n1, n2, n3" for each in checks)

    eventually(is_spread, "all hold the new key")
    assert shell(lab, "n3", f"cat {HOME}/cluster.key") != shell(
        lab, "n3", "cat /srv/lost/cluster.key"
    )
