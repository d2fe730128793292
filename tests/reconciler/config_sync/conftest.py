"""Gives each test its servers."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.support.config_sync.servers import Servers
from tests.support.resources.memory_host import MemoryHost


@pytest.fixture
async def servers(tmp_path: Path) -> AsyncIterator[Servers]:
    made = Servers(tmp_path, MemoryHost().store)
    yield made
    await made.close()
