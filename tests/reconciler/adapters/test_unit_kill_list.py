"""Freeze and dead-man reach every member of a service."""

from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from reconciler.adapters.linux.emergency import kill_list
from reconciler.adapters.linux.host import LinuxHost
from reconciler.adapters.linux.unit_claims import UnitClaims
from reconciler.adapters.peers.configuration import kill_cgroup
from reconciler.ports.processes import Footprint
from reconciler.ports.units import UnitClaim


async def test_members_are_on_the_kill_list(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def no_addresses() -> tuple[()]:
        return ()

    members = {"db@a.service": "/cgroup/a", "db.timer": ""}
    claims = UnitClaims(tmp_path / "units", tmp_path)
    claims.put("db", UnitClaim("db.service", 1, "/cgroup/db", members))
    async with LinuxHost(tmp_path) as host:
        monkeypatch.setattr(host.network, "followed_addresses", no_addresses)
        found = await kill_list(host, lambda _: {})
    block = {"block": str(claims.start_block("db"))}
    assert found == [{**kill_cgroup(place), **block} for place in ("/cgroup/db", "/cgroup/a")]


async def test_the_dead_man_blocks_a_unit_that_a_script_names(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    claims, bus = UnitClaims(tmp_path / "units", tmp_path), AsyncMock()
    bus.get.return_value = {"Transient": False, "Conditions": []}
    block = claims.start_block("db")
    async with LinuxHost(tmp_path) as host:
        with monkeypatch.context() as patch:
            patch.setattr(
                "reconciler.adapters.linux.processes.unit_cgroups", AsyncMock(return_value=["/db"])
            )
            patch.setattr(host.network, "followed_addresses", AsyncMock(return_value=()))
            patch.setattr(host.units, "active_parts", AsyncMock(return_value=("db.service",)))
            patch.setattr(host.units, "_claims", claims)
            patch.setattr(host.units, "_bus", bus)
            for _ in range(2):
                await host.processes.track("db", Footprint(units=("db.service",)))
            assert [call.args for call in bus.call.await_args_list] == [("Reload",)]
            drop_in = tmp_path / "db.service.d/zx-clusterctl-db.conf"
            assert f"ConditionPathExists=!{block}\n" in drop_in.read_text()
            assert await kill_list(host, lambda _: {}) == [
                {**kill_cgroup("/db"), "block": str(block)}
            ]
            block.touch()
            host.processes.forget("db")
    assert not block.exists()
    assert not drop_in.exists()
