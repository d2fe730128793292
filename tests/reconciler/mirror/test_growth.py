"""A mirror that grows while it is used, and is interrupted at each step.

It has real engines and real loop devices. The agents' part is in `test_growing_disk` and in the
lab.
"""

import os
import random
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from reconciler.adapters.linux import loop_device, zero_scan
from reconciler.ports.volumes import Scanned
from tests.reconciler.mirror.added_range_setup import zero
from tests.support.mirror.engine_setup import Counter, _stored
from tests.support.mirror.pair import DEADLINE_S, Side, pair, run, usable

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
    pytest.mark.timeout(180),
]

OLD, NEW = 64 << 20, 96 << 20
BLOCK = 4096


@pytest.fixture
def sides(tmp_path: Path) -> Iterator[tuple[Side, Side]]:
    with pair(tmp_path, size=OLD) as found:
        found[0].promote()
        found[0].wait(stage="both")
        yield found


def eventually(holds: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + DEADLINE_S
    while not holds():
        assert time.monotonic() < deadline, what
        time.sleep(0.01)


def scanned(side: Side) -> dict[str, Any]:
    """Ask a side to grow until it has read the added range, and return its answer."""
    deadline = time.monotonic() + DEADLINE_S
    while "scanned" in (done := side.call(do="grow", size=NEW)):
        assert time.monotonic() < deadline, done
        time.sleep(0.01)
    return done


def grow(side: Side) -> None:
    done = scanned(side)
    assert done.get("size") == NEW, done


def grow_both(owner: Side, standby: Side) -> None:
    grow(standby)
    owner.wait(peer_size=NEW)
    grow(owner)


def write_at_the_end(side: Side, text: bytes) -> None:
    """Write behind the file system, which ends at the old size.

    This uses a loop device of its own, since kernels may refuse writes to a mounted one.
    """
    assert loop_device.grow(side.loop, side.settings.served) == NEW
    _, fd = loop_device.attach(side.settings.served, offset=OLD)
    try:
        os.pwrite(fd, text.ljust(BLOCK, b"."), NEW - OLD - BLOCK)
        os.fsync(fd)
    finally:
        os.close(fd)


def end_of(side: Side) -> bytes:
    with Path(side.settings.served).open("rb") as file:
        return os.pread(file.fileno(), BLOCK, NEW - BLOCK).rstrip(b".")


def equal(one: Side, other: Side) -> None:
    one.wait(stage="both", suspended=False)
    assert one.call(do="verify")["ok"]
    eventually(lambda: bool(one.status()["verify"]["ended"]), "both are compared")
    found = one.status()["verify"]
    assert (found["ended"], found["different"], found["done"]) == ("done", [], NEW)
    assert other.status()["size"] == NEW


def test_it_grows_under_a_writer_and_what_is_behind_the_old_end_survives_the_owner(
    sides: tuple[Side, Side],
) -> None:
    a, b = sides
    a.attach(make=True)
    counter = Counter(a)
    counter.wait(20)
    refused = a.call(do="grow", size=NEW)
    assert "the other side has 67108864 bytes and must be enlarged first" in refused["error"]
    assert "cannot shrink" in a.call(do="grow", size=OLD // 2)["error"]
    grow_both(a, b)
    a.wait(stage="both", suspended=False)
    counter.wait(40)
    write_at_the_end(a, b"late")
    a.kill()
    acknowledged = counter.end()
    b.promote()
    assert end_of(b) == b"late"
    b.attach()
    assert _stored(b) >= acknowledged
    a.start()
    equal(b, a)


@pytest.mark.long
def test_a_standby_that_has_grown_alone_takes_over_and_the_old_owner_grows_as_it_follows(
    sides: tuple[Side, Side],
) -> None:
    a, b = sides
    a.attach(make=True)
    grow(b)
    a.kill()
    b.promote()
    b.attach()
    write_at_the_end(b, b"new")
    a.start()
    b.wait(stage="both", suspended=False)
    assert a.status()["size"] == NEW
    equal(b, a)
    b.kill()
    a.promote()
    assert end_of(a) == b"new"


@pytest.mark.long
def test_an_old_owner_may_follow_and_lead_a_standby_that_is_larger(
    sides: tuple[Side, Side],
) -> None:
    a, b = sides
    grow(b)
    a.call(do="cut")
    a.wait(stage="both", peer_size=NEW)
    assert a.status()["size"] == OLD
    grow(a)
    equal(a, b)


@pytest.mark.long
def test_an_owner_that_dies_after_its_own_growth_is_followed_by_one_of_the_same_size(
    sides: tuple[Side, Side],
) -> None:
    a, b = sides
    a.attach(make=True)
    counter = Counter(a)
    counter.wait(20)
    grow(b)
    a.wait(peer_size=NEW)
    a.cluster.available = False  # so the record does not learn that a is alone
    grow(a)
    a.kill()
    a.cluster.available = True
    acknowledged = counter.end()
    assert b.why_not() is None
    b.promote()
    b.attach()
    assert _stored(b) >= acknowledged
    write_at_the_end(b, b"after")
    a.start()
    equal(b, a)


@pytest.mark.long
def test_a_standby_that_was_away_grows_before_it_follows(sides: tuple[Side, Side]) -> None:
    a, b = sides
    a.attach(make=True)
    b.kill()
    a.wait(stage="alone", suspended=False)
    grow(a)
    write_at_the_end(a, b"alone")
    b.start()
    a.wait(stage="both", suspended=False)
    assert b.status()["size"] == NEW
    equal(a, b)
    a.kill()
    b.promote()
    assert end_of(b) == b"alone"


@pytest.mark.long
def test_nothing_grows_while_the_store_is_waited_for(sides: tuple[Side, Side]) -> None:
    a, b = sides
    a.cluster.available = False
    b.kill()
    a.wait(suspended=True)
    assert "suspended until the store answers" in a.call(do="grow", size=NEW)["error"]
    a.cluster.available = True
    a.wait(suspended=False)
    grow(a)


@contextmanager
def devices(directory: Path, *sizes: int) -> Iterator[tuple[str, ...]]:
    """Provide loop devices with random old data up to the old size."""
    found = []
    try:
        for number, size in enumerate(sizes):
            file = directory / f"device{number}"
            file.write_bytes(os.urandom(OLD) + bytes(size - OLD))
            found.append(run("losetup", "-f", "--show", str(file)).strip())
        yield tuple(found)
    finally:
        for device in found:
            subprocess.run(["losetup", "-d", device], check=False, timeout=DEADLINE_S)


@pytest.mark.long
@pytest.mark.parametrize("dies", ["nobody", "owner", "standby"])
def test_devices_are_equal_after_an_interrupted_growth(tmp_path: Path, dies: str) -> None:
    with (
        devices(tmp_path, NEW, NEW) as (one, two),
        pair(tmp_path, size=OLD, devices=(one, two)) as (a, b),
    ):
        assert b.call(do="discard", confirm="md")["ok"]
        a.promote()
        a.wait(stage="both", suspended=False)
        assert a.status()["room"] == NEW
        a.call(do="limit", bytes=8 << 20)  # slow enough to be interrupted in the middle
        grow_both(a, b)
        if dies == "owner":
            a.wait(stage="alone", connected=True)
            a.kill()
            assert "resync to this side has not finished" in str(b.why_not())
            a.start()
            a.promote()
        elif dies == "standby":
            a.wait(stage="alone", connected=True)
            b.kill()
            b.start()
        a.call(do="limit", bytes=0)
        equal(a, b)


@pytest.mark.parametrize("is_away", [False, True])
def test_raw_data_on_a_device_stops_the_growth_until_it_is_zeroed(
    tmp_path: Path, is_away: bool
) -> None:
    at = NEW - (5 << 20) + 3
    with (
        devices(tmp_path, NEW, NEW) as (one, two),
        pair(tmp_path, size=OLD, devices=(one, two)) as (a, b),
    ):
        with Path(two).open("r+b", buffering=0) as device:
            os.pwrite(device.fileno(), b"raw" * (1 << 20), at)
        assert b.call(do="discard", confirm="md")["ok"]
        a.promote()
        a.wait(stage="both", suspended=False)
        if is_away:
            b.kill()
            a.wait(stage="alone", suspended=False)
            grow(a)
            b.start()
            eventually(lambda: f"byte {at} of {two}" in a.status()["problem"], "it is told")
        refusal = scanned(b)["error"]
        assert f"data at byte {at} of {two}" in refusal
        assert (b.status()["size"], a.status()["connected"]) == (OLD, not is_away)
        assert zero(refusal) == 0
        if not is_away:
            grow_both(a, b)
        equal(a, b)
        assert zero(refusal) != 0


async def test_the_holes_of_an_image_are_skipped_behind_the_served_file(tmp_path: Path) -> None:
    size, at = 1 << 40, (700 << 30) + 5
    with pair(tmp_path, size=size) as (a, _):
        a.promote()
        served = a.settings.served
        assert await zero_scan.scan(served, 0, None) == Scanned(size, size)
        fd = os.open(served, os.O_WRONLY)
        os.pwrite(fd, b"x", at)
        os.close(fd)
        assert (await zero_scan.scan(served, 0, None)).data_at == at
        assert await zero_scan.scan(served, 0, at - 5) == Scanned(at - 5, at - 5)


@pytest.mark.long
def test_a_device_that_is_too_small_is_not_followed_on_and_says_so(tmp_path: Path) -> None:
    with (
        devices(tmp_path, NEW, OLD) as (one, two),
        pair(tmp_path, size=OLD, devices=(one, two)) as (a, b),
    ):
        assert b.call(do="discard", confirm="md")["ok"]
        a.promote()
        a.wait(stage="both", suspended=False)
        assert "67108864 bytes, 100663296 are needed" in b.call(do="grow", size=NEW)["error"]
        assert b.status()["size"] == OLD
        b.kill()
        a.wait(stage="alone", suspended=False)
        grow(a)
        b.start()
        eventually(lambda: "grow to the primary's 100663296" in a.status()["problem"], "it is told")
        assert "only a has all" in str(b.why_not())


def hurried(*steps: Callable[[], object]) -> threading.Thread:
    """Run the steps in a thread, as far as they get. An engine may die meanwhile."""

    def work() -> None:
        with suppress(OSError, ValueError, AssertionError, KeyError):
            for step in steps:
                step()

    found = threading.Thread(target=work, daemon=True)
    found.start()
    return found


@pytest.mark.long
@pytest.mark.parametrize("seed", range(int(os.environ.get("GROWTH_SEEDS", "4"))))
def test_either_side_is_killed_at_any_moment(tmp_path: Path, seed: int) -> None:
    rng = random.Random(seed)
    with pair(tmp_path, size=OLD, timeout_s=1.0) as (a, b):
        a.promote()
        a.wait(stage="both", suspended=False)
        a.attach(make=True)
        counter = Counter(a)
        counter.wait(20)
        growing = hurried(lambda: grow(b), lambda: a.wait(peer_size=NEW), lambda: grow(a))
        time.sleep(rng.uniform(0.0, 0.8))  # the test is about this moment
        victim = rng.choice((a, b))
        victim.kill()
        growing.join(DEADLINE_S)
        owner, standby = a, b
        if victim is a:
            acknowledged = counter.end()
            if b.why_not() is None:
                owner, standby = b, a
            a.start()
            owner.promote()
            owner.attach()
            assert _stored(owner) >= acknowledged
        else:
            b.start()
        owner.wait(stage="both", suspended=False)
        grow(standby)
        eventually(lambda: owner.status()["peer_size"] == NEW, "it is told")
        grow(owner)
        owner.wait(stage="both", suspended=False)
        write_at_the_end(owner, b"end")
        equal(owner, standby)
        if victim is b:
            acknowledged = counter.end()
            a.kill()
            b.promote()
            assert end_of(b) == b"end"
            b.attach()
            assert _stored(b) >= acknowledged
