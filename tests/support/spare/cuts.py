"""Cuts a server of a pair off in the middle of writes, and checks what the survivor has."""

import random
import time
from dataclasses import dataclass

from tests.support.spare.rig import Pair, until

WRITERS = 3


@dataclass(frozen=True, slots=True)
class Cut:
    """One cut. `writable_s` counts from the proof."""

    victim: str
    how: str
    was_leader: bool
    acknowledged: int
    writable_s: float


def cut_once(pair: Pair, seed: int, number: int) -> Cut:
    """Fail over, rejoin and retire. The seed selects the victim, its role and the kind of cut."""
    chance, prefix = random.Random(f"{seed}/{number}"), f"cut/{number}/"
    victim = chance.choice(pair.servers)
    survivor = pair.other(victim)
    # A leader acknowledges a write before its follower knows that it is committed.
    pair.lead(victim if chance.random() < 0.7 else survivor)
    pair.wait_until_able(survivor)
    for server in pair.servers:
        server.call("start_writers", f"{prefix}{server.name}/", WRITERS)
    until(lambda: all(s.call("count_acknowledged") for s in pair.servers), "both servers write")
    was_leader = victim.leads()
    time.sleep(chance.uniform(0, 0.1))
    how = chance.choice(("power", "link", "crash"))
    if how == "link":
        victim.link("down")
        time.sleep(chance.uniform(0, 0.3))
    elif how == "crash":
        victim.member.kill()
    victim.power_off()
    writable_s = survivor.call("take_and_write", pair.member)

    acknowledged = victim.call("stop_writers") | survivor.call("stop_writers")
    assert_has(survivor.call("read", prefix), acknowledged)
    victim.power_on()
    pair.retire(survivor)
    assert_has(victim.call("read", prefix), acknowledged)
    return Cut(victim.name, how, was_leader, len(acknowledged), writable_s)


def assert_has(stored: dict[str, int], acknowledged: dict[str, int]) -> None:
    lost = {key: revision for key, revision in acknowledged.items() if stored.get(key) != revision}
    assert not lost, f"acknowledged writes were lost, or have another revision: {lost}"
