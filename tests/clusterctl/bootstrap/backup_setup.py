"""Setup that `test_backup.py` shares with other tests."""

from pathlib import Path

from clusterctl.bootstrap import backup
from clusterctl.client.connection import Connection
from clusterctl.client.settings import Settings
from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.keys import Keys
from reconciler.ports.store import KeyValue
from tests.support.memory_store import MemoryState, MemoryStore

KEYS = Keys("demo")


def manifest(files: dict[str, bytes]) -> backup.Manifest:
    return backup.Manifest(
        format=backup.FORMAT,
        cluster="demo",
        server="n1",
        revision=7,
        store_id="old",
        specs_revision=1,
        keys=1,
        created="2026-01-01T00:00:00+00:00",
        version="0",
        files=backup.digests(files),
    )


def save(path: Path, values: dict[str, bytes]) -> Path:
    items = [KeyValue(key, value, 1, 1) for key, value in values.items()]
    files = {"store.jsonl": backup.store_lines(items)}
    backup.write(path, manifest(files), files)
    return path


def connection(store_id: str = "new") -> Connection:
    state = MemoryState(MonotonicClock())
    state.store_id = store_id
    settings = Settings("demo", ("memory://",), None, 5.0)
    return Connection(MemoryStore(state), KEYS, settings, MonotonicClock())
