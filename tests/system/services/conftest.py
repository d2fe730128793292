from collections.abc import AsyncIterator

import pytest

from tests.support.services.bed import Bed, made_bed


@pytest.fixture
async def bed() -> AsyncIterator[Bed]:
    async with made_bed() as made:
        yield made
