"""Divides the seeds of a story between `make test` and `make test-long`."""

from collections.abc import Iterable

import pytest


def with_seeds(seeds: Iterable[int], quick: int = 1) -> pytest.MarkDecorator:
    """Run a test with each `seed`. All but the first `quick` ones are long."""
    marked = [
        pytest.param(seed, marks=pytest.mark.long if number >= quick else ())
        for number, seed in enumerate(seeds)
    ]
    return pytest.mark.parametrize("seed", marked)
