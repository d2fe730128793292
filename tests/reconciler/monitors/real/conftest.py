"""Gives each test its own namespaces."""

from collections.abc import Iterator

import pytest

from tests.reconciler.monitors.real.box import Box, new_box


@pytest.fixture(autouse=True)
def box() -> Iterator[Box]:
    with new_box() as made:
        yield made
        if (made.srv / "log").exists():
            print(made.log[-1500:])
