"""Setup that `test_local_changes.py` shares with other tests."""

from tests.support.config_sync.servers import Servers


def keyed(servers: Servers, *keys: str, form: str = "ini") -> dict[str, object]:
    return {"path": f"{servers.folder}/db", "keys": list(keys), "format": form}
