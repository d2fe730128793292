"""Several syncers, syncers that end at any moment, and people who step in."""

import asyncio
import itertools
import shutil
from collections.abc import Callable
from contextlib import suppress

import pytest

from clusterctl.sync.control import change_control, read_sync, sync_now
from clusterctl.sync.syncer import SyncLoop
from clusterctl.views.sync import sync_warnings
from reconciler.decide.records.sync import Exemption, SyncControl, SyncState, SyncStatus
from reconciler.ports.store import Denied
from tests.support.cli.fixtures import KEYS, SPECS, WALL
from tests.support.memory_store.faults import FINE, Fate, NoFaults
from tests.support.sync.fixtures import Site, group


class AtEachWrite(NoFaults):
    def __init__(self, happen: Callable[[str], Fate | None]) -> None:
        self._happen = happen

    def fate(self, operation: str, key: str) -> Fate:
        return (self._happen(key) if operation == "commit" else None) or FINE


async def state_after_step(syncer: SyncLoop) -> SyncState | None:
    status = await syncer.step()
    return status.state if status else None


async def warnings(site: Site) -> str:
    return str(list(sync_warnings((await read_sync(site.connection())).records, WALL)))


async def test_one_of_two_applies_and_the_other_does_not_bring_old_files_back(site: Site) -> None:
    copy = shutil.copytree(site.folder, site.folder.with_name("copy"))
    first, second = site.syncer(), site.syncer(copy)
    site.save("shop.yaml", group("shop", 7))
    assert [await state_after_step(one) for one in (first, second)] == [SyncState.SYNCED, None]
    assert "copy differs from" in await warnings(site)
    await first.resign()
    assert await state_after_step(second) is SyncState.UNCONFIRMED
    shutil.copy(site.folder / "shop.yaml", copy)
    assert (await state_after_step(second), site.last.revision) == (SyncState.SYNCED, 1)
    shutil.rmtree(copy)
    assert await state_after_step(second) is SyncState.UNREADABLE
    assert [await state_after_step(one) for one in (first, second)] == [SyncState.SYNCED, None]
    await asyncio.gather(first.resign(), second.resign())
    assert "no syncer is running" in await warnings(site)


async def test_a_suspension_stops_an_apply_that_is_on_its_way(site: Site) -> None:
    def suspend(key: str) -> None:
        if key == KEYS.head:
            site.cluster.put(KEYS.sync_control, SyncControl(suspension=Exemption(who="bob")))

    assert await state_after_step(site.syncer(faults=AtEachWrite(suspend))) is SyncState.SUSPENDED
    assert site.cluster.records(KEYS.head) == {}


async def test_a_syncer_that_was_replaced_while_it_planned_applies_nothing(site: Site) -> None:
    copy = shutil.copytree(site.folder, site.folder.with_name("copy"))
    first, second = site.syncer(), site.syncer(copy)
    await first.step()

    async def replaced(*_: object) -> None:
        await first.resign()
        await second.step()

    site.cluster.monkeypatch.setattr(first, "_prepare", replaced)
    site.save("more.yaml", group("more"))
    assert (await first.step(), site.last.revision) == (None, 1)


async def test_a_syncer_that_dies_at_any_write_leaves_both_files_or_none(site: Site) -> None:
    outcomes = set()
    for last in range(5):
        fates = itertools.chain([FINE] * last, itertools.repeat(Fate(error=Denied("dead"))))
        syncer = site.syncer(faults=AtEachWrite(lambda _, fates=fates: next(fates)))
        with suppress(Denied):
            await syncer.step()
        await syncer.resign()
        status = (await read_sync(site.connection())).records.sync_status
        outcomes.add((len((await site.connection().repository.read()).objects), bool(status)))
    assert outcomes == {(0, False), (9, True)}


async def test_a_yes_counts_for_the_change_that_was_shown_and_once(site: Site) -> None:
    syncer = site.syncer(max_removal_percent=0)
    site.save("more.yaml", group("more"))
    await syncer.step()
    (site.folder / "shop.yaml").unlink()
    asked = await syncer.step()
    await change_control(site.connection(), lambda _: {"confirmed": asked.question})
    (site.folder / "more.yaml").unlink()
    assert await state_after_step(syncer) is SyncState.UNCONFIRMED
    site.save("more.yaml", group("more"))
    assert await state_after_step(syncer) is SyncState.SYNCED
    site.save("shop.yaml", group("shop"))
    await syncer.step()
    (site.folder / "shop.yaml").unlink()
    assert await state_after_step(syncer) is SyncState.UNCONFIRMED


async def test_a_stop_that_fails_uses_up_its_yes(site: Site) -> None:
    await asyncio.to_thread(site.cluster.online)
    syncer = site.syncer()
    await syncer.step()
    site.save("cluster.yaml", "---\n".join(SPECS.split("---\n")[:4]))
    asked = await syncer.step()
    site.cluster.answers["stop"] = (False, "stuck")
    site.cluster.open_store(None, site.connection().clock)
    await change_control(site.connection(), lambda _: {"confirmed": asked.question})
    states = [await state_after_step(syncer) for _ in range(2)]
    assert states == [SyncState.REFUSED, SyncState.UNCONFIRMED]
    assert (len(site.cluster.operations()), site.last.objects) == (1, 9)


@pytest.mark.long
async def test_a_running_syncer_notices_saves_and_requests(site: Site) -> None:
    async def revision(number: int) -> None:
        async for _ in site.connection().store.watch(KEYS.head):
            if len(site.cluster.records(KEYS.revisions)) == number:
                return

    running = asyncio.create_task(site.syncer(interval_s=3600, max_removal_percent=0).run())
    await revision(1)
    await sync_now(site.connection(), 30)
    site.cluster.file("site/new/more.yaml", group("more"))
    await revision(2)
    (site.folder / "shop.yaml").unlink()
    assert (await sync_now(site.connection(), 30)).status.state is SyncState.UNCONFIRMED
    assert (await sync_now(site.connection(), 30, yes=True)).status.state is SyncState.SYNCED
    running.cancel()
    await asyncio.wait([running])
    assert site.cluster.records(KEYS.syncer("")) == {}


async def test_a_long_wait_without_a_named_problem_is_a_warning(site: Site) -> None:
    status = SyncStatus(syncer="a", origin="/specs", source="s", since_wall=WALL - 61)
    site.cluster.put(KEYS.sync_status, status)
    assert "'/specs is still being written'" in await warnings(site)
