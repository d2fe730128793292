"""What the agent reports of its lease: when it sent the renewal, not how much time is left."""

import time
from typing import Any

from reconciler.pulse.process import Pulse
from tests.reconciler.pulse.pace_setup import configuration
from tests.reconciler.pulse.pace_setup import pulse as pulse


def proof_age(pulse: Pulse, now: float, **report: Any) -> float:
    pulse._obey(configuration(0.05, 4), now)
    pulse._dead_man._proven_at = now - 100.0
    said = pulse._obey({"op": "report", "store": "quorum", **report}, now)
    assert said["op"] == "reported"
    return float(pulse._dead_man.summary(now)["proof_age"])


def test_the_proof_counts_from_the_renewal_whatever_the_time_out_of_the_session_is(
    pulse: Pulse,
) -> None:
    """The first release also sends the end of the lease, which a new `sessionTTL` moves."""
    now = time.monotonic()
    assert proof_age(pulse, now, proven_at=now - 3.0, proof_until=now + 17.0) == 3.0


def test_no_new_proof_lets_the_old_one_age(pulse: Pulse) -> None:
    assert proof_age(pulse, time.monotonic(), proven_at=None) == 100.0


def test_heartbeats_name_the_generation_of_the_store(pulse: Pulse) -> None:
    now = time.monotonic()
    proof_age(pulse, now, proven_at=None, generation=2)
    proof_age(pulse, now, proven_at=None)  # an older agent
    assert pulse._summary.told[4] == 2
