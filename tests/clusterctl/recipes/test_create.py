"""`create` prints groups that `apply` accepts, from options alone."""

import functools
import json
import os
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest
from ruamel.yaml import YAML

from clusterctl import recipes
from clusterctl.app import run
from clusterctl.client.connection import CliContext, discover_types
from reconciler.resources._footprint import gaps
from tests.support.recipes.create_setup import TWO

AT = ("--address", "10.0.0.9/24")
LINES: dict[str, Sequence[Sequence[str]]] = {
    "group": (
        ("--service", "nginx", *AT),
        ("--service", "app@blue.service", "--service", "nginx"),
        ("--address", "fd00::9", *TWO),
    ),
    "haproxy": (AT, ("--address", "fd00::9/64", "--port", "8080"), (*AT, "--runs", "everywhere")),
    "iscsi": ((*AT, *TWO),),
    "mariadb": ((*AT, *TWO, "--mirror-port", "7790"), (*AT, *TWO, "--engine", "drbd")),
    "nfs": ((*AT, *TWO), ("--address", "fd00::9", *TWO, "--client", "fd00::/64")),
    "postgres": (
        (*AT, *TWO),
        (*AT, *TWO, "--release", "15", "--mirror", "/dev/vg0/db", "--size", "1024MiB"),
        (*AT, "--shared", "/dev/disk/by-id/wwn-0x6001405a3f1e22bd"),
    ),
    "program": (("--command", "serve 'a b'", "--port", "80", *AT),),
    "script": (
        ("--start", "ctl open", "--stop", "ctl close"),
        ("--start", "ctl open", "--stop", "ctl close", "--status", "ctl check"),
    ),
    "vm": (("--image", "/root/mail.qcow2", *TWO),),
    "web": (AT, (*AT, "--config", "/etc/nginx")),
}
CASES = [(name, options) for name, lines in LINES.items() for options in lines]


_types = functools.cache(discover_types)


@pytest.fixture(autouse=True)
def no_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("clusterctl.client.settings.DEFAULT_CONTEXT", tmp_path / "none")
    for name in ("ENDPOINTS", "CLUSTER", "CONTEXT"):
        monkeypatch.delenv(f"CLUSTERCTL_{name}", raising=False)


def create(*words: str) -> int:
    return run(["create", *words], CliContext(types=_types))


def created(capsys: pytest.CaptureFixture[str], *words: str) -> str:
    assert create(*words) == 0, capsys.readouterr().err
    return capsys.readouterr().out


def test_without_a_cluster_only_a_named_engine_is_written(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert create("postgres", "db", *AT, *TWO) == 0
    shown = capsys.readouterr()
    assert ("engine:" in shown.out, shown.err) == (False, "")
    assert "engine: drbd" in created(capsys, "postgres", "db", *AT, *TWO, "--engine", "drbd")


def test_every_recipe_is_tried_here() -> None:
    files = Path(recipes.__file__).parent.glob("[!_]*.py")
    assert {file.stem for file in files} == set(LINES)


@pytest.mark.parametrize(("name", "options"), CASES)
def test_yaml_and_json_say_the_same(
    name: str, options: Sequence[str], capsys: pytest.CaptureFixture[str]
) -> None:
    text = created(capsys, name, "web", *options)
    listed = json.loads(created(capsys, name, "web", *options, "-o", "json"))
    assert list(YAML(typ="safe").load_all(text)) == listed["items"]
    assert max(map(len, text.splitlines())) <= 110


def test_what_a_person_does_first_is_in_the_comments(capsys: pytest.CaptureFixture[str]) -> None:
    text = created(capsys, "group", "web", "--service", "nginx", *AT)
    assert text == created(capsys, "group", "web", "--service", "nginx", *AT)
    assert text.startswith("# Group web: nginx.service")
    assert "systemctl disable --now nginx" in text
    assert "clusterctl apply -f web.yaml" in text


def test_a_web_server_gets_other_files_only_on_request(capsys: pytest.CaptureFixture[str]) -> None:
    text = created(capsys, "web", "shop", *AT)
    assert ("config-sync" in text, "--config PATH" in text) == (False, True)
    listed = json.loads(created(capsys, "web", "shop", *AT, "--config", "/etc/nginx", "-o", "json"))
    (paths,) = (one["spec"]["paths"] for one in listed["items"] if "paths" in one["spec"])
    assert [one["path"] for one in paths] == ["/etc/nginx"]


@pytest.mark.parametrize(("read_at", "reloads"), [(2000, False), (500, True), (None, True)])
def test_haproxy_everywhere_reloads_the_files_that_came_with_the_group(
    read_at: int | None, reloads: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    listed = created(capsys, "haproxy", "web", *AT, "--runs", "everywhere", "-o", "json")
    specs = {one["metadata"]["name"]: one["spec"] for one in json.loads(listed)["items"]}
    assert specs["web-config"]["paths"][0]["path"] == "/etc/haproxy"
    files, pid = tmp_path / "haproxy.cfg", tmp_path / "pid"
    for path, at in ((files, 1000), (pid, read_at)):
        if at is not None:
            path.touch()
            os.utime(path, (at, at))
    script = specs["web-reload"]["start"]["text"]
    assert gaps(script) == ()
    script = script.replace("/etc/haproxy", str(files)).replace("/run/haproxy.pid", str(pid))
    refusing = 'systemctl() { echo "$@"; return 1; }\n'
    done = subprocess.run(["sh", "-c", refusing + script], capture_output=True, check=True)
    assert done.stdout == (b"reload haproxy.service\n" if reloads else b"")


@pytest.mark.parametrize("name", ["123", "null", "1e3", "0x10", "true", "a" * 40])
def test_any_name_stays_a_text(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    listed = json.loads(created(capsys, "group", name, *AT, "--server", name, "-o", "json"))
    assert listed["items"][0]["spec"] == {"servers": [name]}


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("group", "web"), "name what the group runs"),
        (("group", "Web", *AT), "'Web' is not a name"),
        (("group", "a" * 60, *AT), "is not a name"),
        (("group", "web", "--address", "10.0.0.999"), "is not an IPv4 or IPv6 address"),
        (("group", "web", "--address", "10.0.0.0/24"), "is the network address of its subnet"),
        (("group", "web", "--address", "127.0.0.1"), "not a unicast address"),
        (("group", "web", "--service", "a b"), "is not the name of a service"),
        (("group", "web", "--service", "a.b", "--service", "a-b"), "is already defined in"),
        (("nfs", "docs", "--address", "10.0.0.9", *TWO), "name the clients of the export"),
        (("nfs", "docs", *AT, *TWO, "--client", "10.0.0.9/24"), "has host bits set"),
        (("nfs", "docs", *AT, *TWO, "--client", "fe80::1%a;b"), "names an interface"),
        (("web", "shop", *AT, "--config", "/etc"), "is specific to each server"),
        (("haproxy", "web"), "Missing option '--address'"),
        (("postgres", "db", *AT), "a mirrored disk needs exactly two servers"),
        (("postgres", "db", *AT, *TWO, "--size", "10"), "is not a size"),
        (("postgres", "db", *AT, *TWO, "--mirror", "db.img"), "db.img"),
        (("postgres", "db", *AT, "--shared", "/dev/sdb"), "/dev/sdb"),
        (("postgres", "db", *AT, "--shared", "/dev/x", "--size", "1GiB"), "shared or mirrored"),
        (("postgres", "db", *AT, "--shared", "/dev/x", "--engine", "own"), "shared or mirrored"),
    ],
)
def test_a_wrong_option_gets_one_message(
    words: Sequence[str], message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert create(*words) == 2
    shown = capsys.readouterr()
    assert shown.out == ""
    told, following = shown.err.splitlines()
    assert message in told
    assert following.startswith("next: clusterctl create")
