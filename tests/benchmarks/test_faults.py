"""How the fault benchmarks measure an outage."""

from pathlib import Path

import pytest

from clusterctl.lab.demo.story import Client, Lab
from tests.benchmarks import faults


async def test_a_benchmark_without_a_reported_outage_tells_the_shortest_that_would_be(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(faults, "WINDOW_S", 0.0)
    assert await faults._longest(Client(Lab(Path("/nowhere")), gap_ms=20), 0, 0.0) == 20.0
