"""What a script or agent runs outside its runner is stopped with it, or named in a warning."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from reconciler.ports.processes import Footprint, FoundProcess
from reconciler.ports.strays import Stray
from reconciler.resources._footprint import gaps, of_agent, of_scripts
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, permit, resource_from


@pytest.mark.parametrize(
    ("start", "stop", "expected"),
    [
        ("systemctl start docker db", "systemctl stop db", Footprint(units=("db.service",))),
        ('U=db\n/bin/systemctl -q start "$U" 2>&1', "service db stop", Footprint(("db.service",))),
        ("docker run -d --name=db img", "docker rm -f db", Footprint((), (("docker", "db"),))),
        ("podman run --name db img", None, Footprint((), (("podman", "db"),))),
        ("virsh start mail", "virsh shutdown mail", Footprint(domains=("mail",))),
        ("systemctl start db", "if last; then systemctl stop db; fi", Footprint()),
        ("systemctl start db", "last && systemctl stop db", Footprint()),
        ("systemctl start db", "systemctl stop db; systemctl start db", Footprint()),
        ("docker start db", "docker kill -s HUP db", Footprint()),
        (
            "service a start",
            "if x; then :; elif y; then :; fi; service a stop",
            Footprint(("a.service",)),
        ),
        ("systemctl start db", None, Footprint()),
        ("systemctl start db", "# systemctl stop db", Footprint()),
        ("ssh b systemctl start db", "ssh b systemctl stop db", Footprint()),
        ("systemctl start $1", "systemctl stop $1", Footprint()),
    ],
)
def test_only_what_is_started_and_stopped_belongs_to_it(
    start: str, stop: str | None, expected: Footprint
) -> None:
    assert of_scripts(start, stop, {}) == expected


def test_parameters_name_pid_files_and_containers() -> None:
    assert of_agent("heartbeat:pgsql", {"pgdata": "/d"}, "db").pid_files == ("/d/postmaster.pid",)
    assert of_agent("heartbeat:redis", {"rundir": "/r"}, "db").pid_files == ("/r/redis-server.pid",)
    assert of_agent("heartbeat:galera", {}, "db").pid_files == ("/var/run/mysqld/mysqld.pid",)
    assert of_agent("site:app", {"pidfile": "/p", "rapid": "/x"}, "db").pid_files == ("/p",)
    assert of_agent("heartbeat:docker", {}, "db").containers == (("docker", "db"),)


def test_a_warning_names_the_alternative() -> None:
    assert "floating-ip" in gaps("", "heartbeat:exportfs")[0].text
    assert not gaps("# systemctl start db\nexec /opt/db", "heartbeat:Dummy")


async def test_a_unit_that_outlasts_the_stop_script_is_stopped() -> None:
    text = """
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: db}
spec:
  group: web
  type: script
  start: {text: "#!/bin/sh\\nsystemctl start db rpcbind\\n"}
  stop: {text: "#!/bin/sh\\nsystemctl stop --no-block db\\n"}
"""
    host = MemoryHost()
    driver = driver_of(resource_from(text), host)
    (warning,) = (await driver.spec.readiness(driver.place)).warnings
    assert "type: service" in warning.text
    await driver.activate(permit())
    host.units.running.update({"db.service": {}, "rpcbind.service": {}})
    await driver.deactivate(1)
    assert list(host.units.running) == ["rpcbind.service"]
    host.units.running["db.service"] = {}
    assert await driver.spec.find_stray(driver.place) == Stray(
        "active: db.service", certain=False, named=True
    )


@pytest.mark.parametrize(
    ("user", "port", "stays"), [("0", "80", False), ("0", "81", True), ("33", "80", True)]
)
async def test_another_instance_of_an_application_is_left_alone(
    user: str, port: str, stays: bool
) -> None:
    text = """
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: app}
spec: {group: web, type: application, command: [node, /opt/app.js], env: {PORT: '80'}}
"""
    host = MemoryHost()
    host.processes.by_hand["node", "/opt/app.js"] = FoundProcess(7, 1, "/", (user,), {"PORT": port})
    driver = driver_of(resource_from(text), host)
    await driver.spec.stop_stray(driver.place, permit())
    assert bool(host.processes.by_hand) is stays


def _document(fields: str) -> str:
    head = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: db}\n"
    return head + f"spec: {{group: web, {fields}}}\n".replace("SH", '{text: "#!/bin/sh\\ntrue"}')


@pytest.mark.parametrize(
    ("fields", "warns"),
    [
        ("type: script, start: SH, stop: SH", True),
        ("type: script, start: SH, status: SH, standbyStart: SH", True),
        ("type: application, mode: one-shot, command: [up], stopCommand: [down]", True),
        ("type: script, start: SH, stop: SH, status: SH", False),
        ("type: script, start: SH", False),
    ],
)
async def test_undetectable_strays_are_named_in_a_warning(fields: str, warns: bool) -> None:
    driver = driver_of(resource_from(_document(fields)), MemoryHost())
    found = (await driver.spec.readiness(driver.place)).warnings
    assert any("is not detected" in one.text for one in found) is warns


@pytest.mark.parametrize("primary", [True, False])
async def test_drbd_that_was_promoted_by_hand_is_found(primary: bool) -> None:
    host = MemoryHost()
    host.mirrors = AsyncMock()
    host.mirrors.view.return_value = SimpleNamespace(serves=primary)
    fields = "type: mirror-disk, engine: drbd, device: /dev/vg/db, size: 1GiB, "
    fields += "mountPoint: /srv/db, port: 7801"
    driver = driver_of(resource_from(_document(fields)), host)
    expected = (
        Stray("DRBD was made primary by hand", certain=False, likely=True, named=True)
        if primary
        else None
    )
    assert await driver.spec.find_stray(driver.place) == expected
