"""The benchmarks of mirrors treat their candidates alike, and report what they measured."""

from tests.benchmarks import fio, mirror, mirror_engines


def test_each_candidate_gets_each_place_in_a_round() -> None:
    assert ["".join(fio.in_turn("abc", n)) for n in range(4)] == ["abc", "bca", "cab", "abc"]


def test_each_mirror_has_its_column() -> None:
    medians = {"drbd-async": 0.8, "own-async": 0.4, "drbd-sync": 0.6, "own-sync": 0.2}
    runs = [
        {"benchmark": f"engine-fsync-{name}", "value": value + off, "base": 900, "guests": "KVM"}
        for name, value in medians.items()
        for off in (0.1, -0.05, 0)
    ]
    head, row = mirror_engines.side_by_side([{"benchmark": "kill", "value": 3}, *runs])
    assert row[head.index("OWN-SYNC") :].startswith("0.20 (0.15-0.30)")
    assert row[head.index("DRBD-ASYNC") :].startswith("0.80 (0.75-0.90)")
    assert mirror_engines.side_by_side([{"benchmark": "kill", "value": 3}]) == []


def test_the_reason_for_a_miss_is_made_of_the_same_round() -> None:
    speeds = {"base": mirror.Speed(1000), "twice": mirror.Speed(500), "alone": mirror.Speed(700)}
    reason = mirror.because({**speeds, "sync": mirror.Speed(400, 30, 60)}, "sync")
    for part in ("0.50 each", "side 0.70", "mirror 0.40", "every 2500 us", "30 us in Python"):
        assert part in reason
