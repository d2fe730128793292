"""Mistakes in specs of routes, names, mounts, shares, printers and synchronised files."""

import json

import pytest

from reconciler.loops.readiness import mount_points
from specs.errors import SpecErrors
from specs.loading.load import Source, load
from specs.rules.directory_rules import check_directories
from tests.support.lab.lab_under_test import SOURCE
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import REGISTRY, driver_of
from tests.support.services.bed import lacks, resource

DAEMON = {"listen": ["10.0.0.1"], "stateDirectory": "/d"}
KEY = {"name": "k", "secret": {"env": "K"}}
SOUND = {
    "vip": {"address": "10.88.0.1"},
    "vcom": {"name": "a.b", "network": "private", "nameServers": ["10.0.0.1"], "key": KEY},
    "nas": {"source": "[fd00::1]:/a", "mountPoint": "/a"},
    "cifs": {**DAEMON, "shares": [{"name": "a", "path": "/a"}]},
    "spool": {**DAEMON, "printers": [{"name": "a", "device": "socket://a"}]},
    "regsync": {},
}


@pytest.mark.parametrize(
    ("kind", "wrong", "reason"),
    [
        ("vip", {"address": "10.88.0.1/24"}, "write 10.88.0.1"),
        ("vcom", {"name": "shop"}, "with its domain"),
        ("vcom", {"addresses": ["10.0.0.2"]}, "exactly one of"),
        ("nas", {"source": "//a/b"}, "SERVER:/PATH"),
        ("nas", {"options": "ro,password=hidden"}, "would be readable in the spec"),
        ("nas", {"options": "username=a%hidden"}, "would be readable in the spec"),
        ("nas", {"options": "pass2=hidden"}, "would be readable in the spec"),
        (
            "nas",
            {"fileSystem": "fuse.a", "source": "ftp://u:hidden@a/"},
            "would be readable in the spec",
        ),
        ("nas", {"options": "bg"}, "after the group has left"),
        ("nas", {"mountPoint": "/a/.."}, "root directory"),
        ("cifs", {"shares": [{"name": "a", "path": "/a", "comment": "a\n[b]"}]}, "one line"),
        ("cifs", {"shares": [{"name": "a", "path": "/a/%U"}]}, "Samba would replace"),
        ("cifs", {"shares": [{"name": n, "path": "/a"} for n in "aA"]}, "listed twice"),
        ("cifs", {"settings": {"Private Dir": "/a"}}, "set by the cluster"),
        ("spool", {"printers": [{"name": "a", "device": "smb://u:hidden@a/b"}]}, "a login"),
        ("regsync", {"paths": [{"path": "/etc"}]}, "specific to each server"),
        ("regsync", {"paths": [{"path": "/a"}, {"path": "/a/b"}]}, "inside another"),
        ("regsync", {"paths": [{"path": "/a.conf", "keys": ["a"]}]}, "need a format"),
    ],
)
def test_it_is_refused(kind: str, wrong: dict[str, object], reason: str) -> None:
    with pytest.raises(SpecErrors, match=reason) as raised:
        resource(kind, **{**SOUND[kind], **wrong})
    assert "hidden" not in str(raised.value)


@pytest.mark.parametrize(
    ("kind", "program"), [("nas", "mount.nfs"), ("cifs", "smbd"), ("spool", "cupsd")]
)
async def test_a_missing_component_is_known_before_a_failover(kind: str, program: str) -> None:
    host = MemoryHost()
    host.inventory.missing.add(program)
    assert await lacks(driver_of(resource(kind, **SOUND[kind]), host)) == f"program {program}"


def test_a_routed_address_inside_a_network_of_the_servers_is_refused() -> None:
    ((_, reason),) = resource("vip", **SOUND["vip"]).spec.refusals(["10.88.0.0/24"])
    assert "use type floating-ip" in reason


def test_a_standby_does_not_lack_what_a_start_restores() -> None:
    paths = [{"path": "/etc/a"}, {"path": "/etc/b.ini", "keys": ["c"]}]
    assert mount_points([resource("regsync", paths=paths)]) == ("/etc/a",)


SERVER = """\
apiVersion: clusterctl/v1
kind: Server
metadata: {name: n1}
spec: {addresses: {private: 10.0.0.1}}
"""


def codes(text: str) -> list[str]:
    return [found.code for found in check_directories(load([Source("a", text.encode())], REGISTRY))]


def test_state_beside_the_disk_is_a_warning() -> None:
    text = (SOURCE / "examples/16-file-server/files.yaml").read_text()
    assert codes(text) == []
    assert codes(text.replace("files/samba", "files-samba")) == ["W0660"]


def test_two_resources_do_not_synchronise_one_file() -> None:
    text = (SOURCE / "examples/21-config-sync/kiosk.yaml").read_text()
    inner = text.split("---\n")[1].replace("-settings", "-inner").replace("/kiosk", "/kiosk/a")
    assert codes(f"{text}---\n{inner}---\n{SERVER}") == ["E0306"]


@pytest.mark.parametrize(("exclude", "expected"), [([], ["E0306"]), (["data"], [])])
def test_a_restore_does_not_reach_into_a_disk(exclude: list[str], expected: list[str]) -> None:
    added = (
        resource("regsync", "settings", paths=[{"path": "/srv/a", "exclude": exclude}]),
        resource("nas", "disk", **{**SOUND["nas"], "mountPoint": "/srv/a/data"}),
    )
    group = "{apiVersion: clusterctl/v1, kind: Group, metadata: {name: web}, spec: {}}"
    texts = (SERVER, group, *(json.dumps(one.to_json()) for one in added))
    assert codes("\n---\n".join(texts)) == expected
