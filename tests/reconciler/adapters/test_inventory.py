"""What is found out about a server without starting anything."""

import asyncio
import json
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from reconciler.adapters.linux.inventory import LinuxInventory
from reconciler.adapters.linux.probes import LinuxProbes
from reconciler.decide.records.readiness import LackCode
from reconciler.ports.host import HostError
from reconciler.ports.inventory import Need
from reconciler.ports.probes import Sample
from reconciler.probe import inventory
from reconciler.probe.versions import version
from tests.support.ports import free_port


def program(path: Path, text: str = "#!/bin/sh\n") -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)
    return path


def lacks(code: str, name: object, path: str = "/bin", directory: str = "/") -> list[str]:
    """What is missing, as "code name"."""
    said = inventory.check([[code, str(name), path, directory, False]], (), {})
    return [f"{what} {which}" for what, which in said["lacks"]]


def test_a_program_is_found_where_its_start_would_find_it(tmp_path: Path) -> None:
    program(tmp_path / "bin/app")
    assert lacks("program", tmp_path / "bin/app") == []
    assert lacks("program", "app", f"/nowhere:{tmp_path}/bin") == []
    assert lacks("program", "./app", directory=f"{tmp_path}/bin") == []
    assert lacks("program", "app") == ["program app"]
    assert lacks("program", tmp_path / "app") == [f"program {tmp_path}/app"]


def test_a_file_that_cannot_be_executed_is_no_program(tmp_path: Path) -> None:
    (tmp_path / "app").write_text("#!/bin/sh\n")
    assert lacks("program", tmp_path / "app") == [f"not-executable {tmp_path}/app"]


@pytest.mark.parametrize(
    ("first", "missing"),
    [
        ("#!/bin/sh -e", []),
        ("#!/usr/bin/python9", ["interpreter /usr/bin/python9"]),
        ("#!/usr/bin/env python9", ["interpreter python9"]),
        ("#!/usr/bin/env -S sh -e", []),
    ],
)
def test_the_interpreter_of_a_program_must_be_there(
    tmp_path: Path, first: str, missing: list[str]
) -> None:
    app = program(tmp_path / "app", f"{first}\necho hello\n")
    assert lacks("program", app) == missing
    assert lacks("interpreter", first.removeprefix("#!")) == missing


def test_users_directories_devices_and_interfaces(tmp_path: Path) -> None:
    assert lacks("user", "root") == lacks("user", "0") == lacks("user-group", "root") == []
    assert lacks("user", "nobody-there") == ["user nobody-there"]
    assert lacks("user-group", "nobody-there") == ["user-group nobody-there"]
    assert lacks("directory", tmp_path) == []
    assert lacks("directory", tmp_path / "x") == [f"directory {tmp_path}/x"]
    assert lacks("device", "/dev/null") == []
    assert lacks("device", tmp_path) == [f"device {tmp_path}"]
    assert lacks("interface", "lo") == []
    assert lacks("interface", "eth99") == ["interface eth99"]
    assert lacks("file-system", "tmpfs") == []
    assert lacks("file-system", "floppyfs") == ["file-system floppyfs"]
    assert lacks("kernel-module", "printk") == []
    assert lacks("kernel-module", "floppyfs") == ["kernel-module floppyfs"]


def test_a_port_is_taken_by_whoever_listens_on_it() -> None:
    port = free_port()
    with socket.create_server(("127.0.0.1", port)):
        assert lacks("port", f"127.0.0.1:{port}") == [f"port 127.0.0.1:{port}"]
        assert lacks("port", f"127.0.0.2:{port}") == []
    assert lacks("port", f"127.0.0.1:{port}") == []


def test_what_comes_with_a_disk_of_the_cluster_is_not_missing(tmp_path: Path) -> None:
    """A standby server has neither the program nor its directory: both come with the group."""
    link = tmp_path / "app"
    link.symlink_to("/srv/data/bin/app")
    needs = [
        ["program", "/srv/data/bin/app", "/bin", "/", True],
        ["program", str(link), "/bin", "/", True],
        ["directory", "/srv/data", "/bin", "/", False],
        ["directory", "/srv/database", "/bin", "/", False],
    ]
    said = inventory.check(needs, ["/srv/data"], {})
    assert said["lacks"] == [("directory", "/srv/database")]
    assert said["facts"] == {}


def test_a_unit_counts_with_what_changes_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(inventory, "UNIT_PLACES", (f"{tmp_path}/etc", f"{tmp_path}/lib"))
    assert lacks("unit", "web@1.service") == ["unit web@1.service"]
    program(tmp_path / "lib/web@.service")

    def fact() -> str:
        said = inventory.check([["unit", "web@1.service", "", "/", True]], (), {})
        assert said["lacks"] == []
        return str(said["facts"]["unit web@1.service"])

    first = fact()
    program(tmp_path / "etc/web@.service.d/override.conf")
    assert fact().startswith(f"{first}, ")


def test_a_version_is_read_once_until_the_file_changes(tmp_path: Path) -> None:
    app = program(tmp_path / "app")
    need = ["program", str(app), "/bin", "/", True]
    first = inventory.check([need], (), {})
    assert first["facts"] == {f"program {app}": version(str(app))}
    known = {str(app): (inventory.stamp(str(app)), "from before")}
    assert inventory.check([need], (), known)["facts"] == {f"program {app}": "from before"}
    program(app, "#!/bin/sh\nexit 1\n")
    assert inventory.check([need], (), known)["facts"] != first["facts"]


def test_a_program_of_a_package_has_its_version() -> None:
    if not Path("/var/lib/dpkg/status").exists():
        pytest.skip("this is no Debian")
    name, _, number = version("/bin/sh").partition(" ")
    assert name == Path("/bin/sh").resolve().name
    assert number[0].isdigit()


async def test_the_agent_asks_another_process(tmp_path: Path) -> None:
    app = program(tmp_path / "app")
    probes = LinuxProbes()
    try:
        found = LinuxInventory(probes)
        need = Need(LackCode.PROGRAM, str(app), compared=True)
        there = await found.check([need])
        assert (there.lacks, list(there.facts)) == ((), [f"program {app}"])
        assert str(app) in there.looked
        before = await found.stamps(there.looked)
        app.unlink()
        assert (await found.stamps(there.looked)) != before
        gone = await found.check([need])
        assert [str(lack) for lack in gone.lacks] == [f"program {app}"]
    finally:
        probes.close()


async def test_what_lies_in_run_is_made_at_a_start() -> None:
    probes = LinuxProbes()
    try:
        need = Need(LackCode.PROGRAM, "/run/db/bin/postgres")
        assert (await LinuxInventory(probes).check([need])).lacks == ()
    finally:
        probes.close()


async def test_without_that_process_nothing_is_said() -> None:
    class Broken:
        async def run(self, name: str, settings: Mapping[str, Any], timeout_s: float) -> Sample:
            return Sample(None, "it was killed")

    with pytest.raises(HostError, match="it was killed"):
        await LinuxInventory(Broken()).check([Need(LackCode.USER, "root")])


class Forks:
    """Looks in this process, and counts the looks. One for /hangs gets no answer."""

    def __init__(self) -> None:
        self.sizes: list[int] = []

    async def run(self, kind: str, settings: Mapping[str, Any], timeout_s: float) -> Sample:
        del kind, timeout_s
        self.sizes.append(len(settings["checks"]))
        if "/hangs" in str(settings):
            return Sample(healthy=False, reason="no answer")
        return Sample(healthy=True, output=str(inventory._look(settings)["output"]))


async def codes_for(found: LinuxInventory, *directories: str) -> list[list[str]]:
    checks = (found.check([Need(LackCode.DIRECTORY, each)]) for each in directories)
    return [[lack.code for lack in one.lacks] for one in await asyncio.gather(*checks)]


async def test_checks_of_one_moment_cost_one_fork_and_keep_their_own_answers() -> None:
    forks = Forks()
    found = await codes_for(LinuxInventory(forks), "/nowhere", "/etc", "/", "/etc")
    assert (found, forks.sizes) == ([["directory"], [], [], []], [3])


async def test_a_path_that_hangs_spoils_no_other_answer_and_is_then_asked_alone() -> None:
    forks = Forks()
    found = LinuxInventory(forks)
    for _ in range(2):
        assert await codes_for(found, "/", "/hangs", "/etc") == [[], ["other"], []]
    assert forks.sizes == [3, 1, 1, 1, 1, 2]


def test_the_question_of_an_agent_from_before_an_upgrade_is_answered() -> None:
    asked = {"needs": [["file", "/nowhere", "", "/", False]], "mounted_later": [], "versions": {}}
    assert json.loads(str(inventory._look(asked)["output"]))["lacks"] == [["file", "/nowhere"]]
