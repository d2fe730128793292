"""A web server keeps the access records that it has just read, for use while etcd is down."""

from types import SimpleNamespace

import pytest

from clusterctl.access import vault as vault_module
from clusterctl.access.vault import REMEMBERED_S, Kept, Vault
from reconciler.ports.store import KeyValue, Unavailable


class Connection:
    """Its store has a record for every key."""

    def __init__(self) -> None:
        self.time, self.is_down = 0.0, False
        self.store = SimpleNamespace(get=self._get, list_unconfirmed=self._get)
        self.clock = SimpleNamespace(now=lambda: self.time, wall=lambda: 0.0)
        self.settings = SimpleNamespace(timeout_s=1.0)

    async def _get(self, key: str, timeout_s: float) -> KeyValue:
        if self.is_down:
            raise Unavailable("no member answers")
        return KeyValue(key, Kept().to_bytes(), 1, 1)


@pytest.fixture
def connection() -> Connection:
    return Connection()


@pytest.fixture
def vault(connection: Connection) -> Vault:
    return Vault(connection)


async def test_only_a_recently_used_record_is_served_during_an_outage(connection, vault):
    for key in ("used", "idle"):
        await vault.get(key, Kept)
    connection.is_down = True
    for _ in range(3):
        connection.time += REMEMBERED_S
        assert await vault.get("used", Kept, or_old=True) == Kept()
    with pytest.raises(Unavailable):
        await vault.get("idle", Kept, or_old=True)
    assert list(vault._last_known) == ["used"]


async def test_ended_sessions_do_not_accumulate(connection, vault):
    for number in range(100):
        connection.time += REMEMBERED_S * 0.6
        await vault.get(f"session-{number}", Kept)
    assert list(vault._last_known) == ["session-98", "session-99"]


async def test_a_burst_displaces_the_record_that_was_used_longest_ago(vault, monkeypatch):
    monkeypatch.setattr(vault_module, "MAX_REMEMBERED", 2)
    for key in "abac":
        await vault.get(key, Kept)
    assert list(vault._last_known) == ["a", "c"]
