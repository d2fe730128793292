"""A pair sends no power-off command once the peer is heard again."""

from tests.support.simulator.chaos import run_seed


def test_a_heartbeat_on_the_serial_line_calls_the_fence_off():
    """In this seed, it arrives 3 ms before the command is due, while the networks carry none."""
    outcome = run_seed(44132667, 2)
    assert outcome.violation is None
    assert any("n1 fence_executed" in line and "have resumed" in line for line in outcome.trace)
