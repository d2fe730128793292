"""The operation `pair`: a word for the heartbeats, and whether one of two is a majority."""

import time

from reconciler.pulse.process import Pulse
from tests.reconciler.pulse.pace_setup import configuration
from tests.reconciler.pulse.pace_setup import pulse as pulse


def alone(pulse: Pulse) -> float:
    """Let the daemon run until its peer is silent, and return the time by then."""
    now = time.monotonic()
    pulse._obey(configuration(0.05, 4), now)
    assert pulse._judge is not None
    for _ in range(40):
        now += 0.05
        pulse._judge.judge(now)
    pulse._sum_up(now)
    return now


def test_a_new_word_is_sent_at_once(pulse: Pulse) -> None:
    now = alone(pulse)
    assert pulse._obey({"op": "pair", "word": "w", "keeps": False}, now) == {"op": "pair-set"}
    assert pulse._summary.told[5] == "w"
    assert pulse._sent == pulse._summary.told


def test_a_word_from_before_the_configuration_is_kept(pulse: Pulse) -> None:
    pulse._obey({"op": "pair", "word": "w", "keeps": False}, time.monotonic())
    alone(pulse)
    assert pulse._summary.told[5] == "w"


def test_one_of_two_is_a_majority_only_while_it_keeps(pulse: Pulse) -> None:
    now = alone(pulse)
    assert (pulse._summary.majority, pulse._summary.linked) == (False, False)
    for keeps in (True, False):
        pulse._obey({"op": "pair", "word": "w", "keeps": keeps}, now)
        assert (pulse._summary.majority, pulse._summary.linked) == (keeps, keeps)


def test_an_incomplete_message_changes_nothing(pulse: Pulse) -> None:
    now = alone(pulse)
    assert pulse._obey({"op": "pair", "word": "w"}, now)["op"] == "refused"
    assert pulse._pair == ("", False)
