"""Fixtures of the monitors' tests."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.support.monitors.watch import Watch


@pytest.fixture
async def watch(tmp_path: Path) -> AsyncIterator[Watch]:
    made = Watch(tmp_path)
    yield made
    made.probes.close()
    await asyncio.sleep(0)  # its connection closes in the next round of the loop
