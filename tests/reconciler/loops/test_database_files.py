"""The owner warns of database files outside the group's disks, once, and until they are moved."""

from collections.abc import Sequence

import pytest

from reconciler.loops.readiness import POLL_INTERVAL_S, ReadinessLoop, StartChecks
from reconciler.ports.host import HostError
from specs.resource import Resource, Use
from tests.reconciler.loops.readiness_setup import Server, read
from tests.support.decide.build import Plain


class Mounted(Plain):
    def uses(self) -> tuple[Use, ...]:
        return (Use("mountPoint", "/srv/db"),)


class Owner(Server):
    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__()
        self.found: list[str] | HostError | None = []
        self.files.add("/bin/disk")
        checks = StartChecks(self.check, self.stamps, files_outside=self.files_outside)
        self.loop = ReadinessLoop(self.state, checks, read, self._publish)
        disk = {"metadata": {"name": "disk"}, "spec": Mounted(group="web", address="")}
        self.scene.resources["disk"] = Resource.model_validate(disk)
        self.scene.own("n2").status("n2", 1, disk="active")
        self.apply()
        monkeypatch.setattr(self.state, "snapshot", self.scene.snapshot)

    async def files_outside(self, names: Sequence[str], disks: Sequence[str]) -> list[str] | None:
        assert (sorted(names), disks) == (["app", "disk"], ["/srv/db"])
        if isinstance(self.found, HostError):
            raise self.found
        return self.found

    async def warnings_with(self, found: list[str] | HostError | None) -> str:
        self.found = found
        await self.later(POLL_INTERVAL_S)
        return " ".join(one.text for one in self.said.warnings.get("disk", ()) if one.needs_action)


async def test_the_warning_stays_until_the_files_are_seen_on_the_disk(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with Owner(monkeypatch).running() as server:
        assert (server.said.warnings, server.events) == ({}, [])
        for found in (["/far/1"], ["/far/2"], None, *[HostError("no answer")] * 3):
            assert "/far/" in await server.warnings_with(found)
        assert server.said.lacks == {}, "placement must not be affected"
        assert await server.warnings_with([]) == ""
    told = ["database_files_outside", "database_files_unknown", "database_files_on_disk"]
    assert server.events == told


async def test_only_a_server_with_the_disk_looks(monkeypatch: pytest.MonkeyPatch) -> None:
    async with Owner(monkeypatch).running() as server:
        assert await server.warnings_with(["/far"])
        server.scene.status("n2", 1, disk="inactive")
        assert await server.warnings_with(["/far"]) == ""
        server.scene.own("n1", epoch=2).status("n1", 2, disk="active")
        assert await server.warnings_with(["/far"]) == ""
    assert server.events == ["database_files_outside"]
