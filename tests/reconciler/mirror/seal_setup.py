"""Setup that `test_seal.py` shares with other tests."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from reconciler.adapters.linux import loop_device
from tests.reconciler.mirror.own_opening_setup import SIZE
from tests.support.mirror.pair import usable

needs_engines = pytest.mark.skipif(usable() is not None, reason=usable() or "")


@contextmanager
def device(image: Path) -> Iterator[str]:
    with image.open("wb") as file:
        file.truncate(SIZE)
    path, held = loop_device.attach(str(image))
    try:
        yield path
    finally:
        os.close(held)
