"""Setup that `test_conflicts.py` shares with other tests."""

from reconciler.resources.config_sync import ConfigSync
from tests.support.config_sync.servers import Servers
from tests.support.services.bed import resource


async def warnings(servers: Servers) -> str:
    """Return what a newly started agent on a standby contributes to `status`."""
    spec = resource("config-sync", paths=[{"path": str(servers.folder)}]).spec
    assert isinstance(spec, ConfigSync)
    found = await spec.readiness((await servers.next_owner()).place)
    return " ".join(one.text for one in found.warnings if one.needs_action)
