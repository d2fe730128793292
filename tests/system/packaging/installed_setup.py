"""Setup that `test_installed.py` shares with other tests."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.system.packaging.installed_servers import InstalledServers


@pytest.fixture
def servers(tmp_path: Path) -> Iterator[InstalledServers]:
    made = InstalledServers(tmp_path / "lab")
    try:
        made.start()
        yield made
    finally:
        made.stop()
