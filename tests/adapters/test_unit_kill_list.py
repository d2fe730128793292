"""Freeze and dead-man reach every member of a service."""

from pathlib import Path

import pytest

from reconciler.adapters.linux.emergency import kill_list
from reconciler.adapters.linux.host import LinuxHost
from reconciler.adapters.linux.unit_claims import UnitClaims
from reconciler.adapters.peers.configuration import kill_cgroup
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
