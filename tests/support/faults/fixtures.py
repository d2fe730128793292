"""Labs for the fault tests: one for each module, whose tests begin with everything whole."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import TypeVar

import pytest

from tests.support.faults.cluster_under_test import ClusterUnderTest

Kind = TypeVar("Kind", bound=ClusterUnderTest)
# Where the servers' logs of each module are copied to before its lab ends.
KEEP = os.environ.get("FAULT_LOGS")


@contextlib.contextmanager
def lab_of(
    kind: type[Kind], request: pytest.FixtureRequest, factory: pytest.TempPathFactory, *options: str
) -> Iterator[Kind]:
    """Three servers and the group `web` with a witness, as long as the module's tests run."""
    made = kind.start(factory.mktemp("faults") / "d", 3, *options)
    try:
        made.apply_group()
        yield made
    finally:
        name = request.module.__name__.rpartition(".")[2]
        made.down(keep=Path(KEEP) / f"{name}-{os.getpid()}" if KEEP else None)
