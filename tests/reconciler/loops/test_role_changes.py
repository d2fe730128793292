"""A step of a change of roles that cannot wait for the other instances."""

from unittest.mock import AsyncMock, Mock

from reconciler.decide.records.roles import InstanceRole, Intent
from reconciler.loops.role_changes import RoleChanges, Step


async def test_a_demotion_in_a_hurry_does_not_claim_that_there_are_no_replicas() -> None:
    notify = AsyncMock()
    changes = RoleChanges(Mock(me="n1"), "db", lambda: InstanceRole.PRIMARY, notify)
    async with changes.step(Step("demote", Intent(demote=("n1",)), 5.0, lambda: False)) as notice:
        assert notice is None
    notify.assert_not_called()
