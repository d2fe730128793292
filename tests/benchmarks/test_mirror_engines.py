"""The comparison of both engines runs once."""

import shutil

import pytest

from tests.benchmarks import mirror_engines
from tests.support.guests.guest import why_not
from tests.support.guests.marks import guest_test

pytestmark = guest_test


@pytest.mark.skipif(bool(why_not()), reason=why_not())
@pytest.mark.skipif(shutil.which("fio") is None, reason="fio is not installed")
def test_each_mirror_does_each_job() -> None:
    runs = list(mirror_engines.measure(1))
    assert len({run["benchmark"] for run in runs if run["value"] > 0}) == 12
