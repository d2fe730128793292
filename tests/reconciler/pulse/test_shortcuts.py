"""What the pulse spares itself while all is calm changes no judgement and no byte."""

import hmac
import json
import random
from dataclasses import replace

import pytest

from reconciler.pulse.judge import Judge, Settings
from reconciler.pulse.packet import Heartbeat, KeyRing, Refused

KEY = b"k" * 32
BEAT = Heartbeat("c", "n2", "n1", "a", "boot", "start", 1, "own")


@pytest.mark.parametrize("seed", range(10))
def test_a_postponed_judgement_comes_at_the_same_moment(seed: int) -> None:
    rng, peers = random.Random(seed), {"n2": ("a", "b"), "n3": ("a",)}
    settings = Settings("c", "n1", 0.05, rng.choice((1, 2, 4)), peers, {"b": 0.1})
    plain, lazy = Judge(settings, "own", 0.0), Judge(settings, "own", 0.0)
    changes = 0
    for step in range(1, 1000):
        now = step / 100
        if rng.random() < (0.9 if step % 200 < 100 else 0.15):
            sender, path = rng.choice((("n2", "a"), ("n2", "b"), ("n3", "a")))
            for judge in (plain, lazy):
                judge.hear(replace(BEAT, sender=sender, path=path, sequence=step), path, now)
        lazy.postpone()
        plain._dirty = True  # judges in full at every step
        changed = plain.judge(now)
        assert lazy.judge(now) == changed
        assert lazy._seen == plain._seen
        changes += changed
    assert changes > 10


@pytest.mark.parametrize("boot", ["boot", ',"seq":1,', "%d"])
def test_a_prepared_heartbeat_is_signed_and_checked_each_time(boot: str) -> None:
    ring, beat = KeyRing([KEY]), replace(BEAT, boot_id=boot)
    seal = ring.sealer(beat, ())
    for sequence in (1, 9, 10, 2**40):
        datagram = seal(sequence)
        assert datagram[-32:] == hmac.digest(KEY, datagram[:-32], "sha256")
        assert json.loads(datagram[13:-32])["seq"] == sequence
        assert ring.open(datagram) == replace(beat, sequence=sequence)
    with pytest.raises(Refused, match="forged"):
        ring.open(seal(2)[:-32] + seal(1)[-32:])


@pytest.mark.parametrize("seed", range(4))
def test_a_repeated_heartbeat_counts_as_if_it_were_read_in_full(seed: int) -> None:
    rng, ring = random.Random(seed), KeyRing([KEY])
    settings = Settings("c", "n1", 0.05, 4, {"n2": ("a", "b")})
    plain, quick = Judge(settings, "own", 0.0), Judge(settings, "own", 0.0)
    beat, now, recorded = BEAT, 0.0, []
    for step in range(1, 600):
        now += rng.choice((0.12, 0.3)) if rng.random() < 0.05 else 0.01
        if rng.random() < 0.1:
            beat = replace(beat, store=rng.choice(("quorum", "unknown")), start=str(step // 150))
        path = rng.choice("ab")
        recorded.append((ring.seal(replace(beat, path=path, sequence=step)), path))
        datagram, path = rng.choice(recorded[-9:]) if rng.random() < 0.3 else recorded[-1]
        assert quick.judge(now) == plain.judge(now)
        heard = plain.hear(KeyRing([KEY]).open(datagram), path, now)
        assert quick.hear_again(*ring.read(datagram), path, now) == heard
        assert quick.judge(now) == plain.judge(now)
        assert replace(quick.peers["n2"], usual={}) == plain.peers["n2"]
