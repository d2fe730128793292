"""`config allow` does not undo what `store recover` has withheld."""

from unittest.mock import AsyncMock

import pytest

from clusterctl.bootstrap import leaving
from reconciler.decide.records import Record
from tests.support.cli.fixtures import KEYS, FakeCluster


def test_a_server_that_was_given_up_gets_no_write_access(
    cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    admin = AsyncMock()
    monkeypatch.setattr(leaving, "open_admin", lambda *_: admin)
    cluster.online().put(KEYS.departed("n2"), Record())
    result = cluster.run("config", "allow")
    assert (result.code, "n2 is skipped" in result.out) == (0, True)
    roles = " ".join(call.args[0] for call in admin.set_role.await_args_list)
    assert "n1" in roles
    assert "n2" not in roles
