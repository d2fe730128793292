"""Samba and CUPS prepare the group's disk only while they may."""

import pytest

from reconciler.plugin import ResourceType
from reconciler.ports.driver import Permit, PermitExpired
from reconciler.resources.cifs_share import CifsShare
from reconciler.resources.print_spool import PrintSpool
from tests.reconciler.resources.conformance_setup import example_of
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of


@pytest.mark.parametrize("kind", [CifsShare, PrintSpool])
async def test_no_directory_is_made_after_the_permit_has_ended(
    kind: type[ResourceType], monkeypatch: pytest.MonkeyPatch
) -> None:
    host, made, allowed = MemoryHost(), list[str](), 0

    async def make(path: str, *_: object, **__: object) -> None:
        made.append(path)

    monkeypatch.setattr(host.daemons, "make_directory", make)
    permit = Permit(1, lambda: len(made) < allowed)
    for allowed in (1, 2, 3):
        made.clear()
        with pytest.raises(PermitExpired):
            await driver_of(example_of(kind), host).activate(permit)
        assert made[allowed:] == []
