"""A cluster in memory, and a browser. Tests with `chromium` are marked long."""

import shutil
from collections.abc import AsyncIterator

import pytest

from tests.support.console.chromium import Chromium, running_chromium


@pytest.fixture
async def chromium() -> AsyncIterator[Chromium]:
    if not shutil.which("chromium"):
        pytest.skip("needs chromium: packaging/tools/setup.sh long")
    pytest.importorskip("playwright", reason="needs Playwright: packaging/tools/setup.sh long")
    async with running_chromium() as browser:
        yield browser
    assert browser.faults == []
