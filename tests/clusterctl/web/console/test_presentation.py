"""What the pages put first, fold away, and link to."""

import asyncio
import re

import pytest

from clusterctl.access.roles import Role
from clusterctl.views.failover import ResourceStart, failover_of
from clusterctl.web.console.frame.moment import Moment
from clusterctl.web.console.frame.templates import environment, operation_of, subject_of
from reconciler.decide.records import Cordon
from reconciler.decide.records.logs import LogBatch, ServerUsage
from reconciler.decide.records.maintenance import CLUSTER, Procedure
from reconciler.decide.records.pair import Spare, Vote
from reconciler.decide.records.sync import Commit, Syncer, SyncState, SyncStatus
from tests.support.api.given import client_of, site_of
from tests.support.cli.fixtures import KEYS, FakeCluster
from tests.support.configure.fixtures import apply
from tests.support.console.shop import CRASH, GRANT, event, mirror, report


async def page_of(shop: FakeCluster, path: str, role: Role = Role.ADMIN, *groups: str) -> str:
    async with client_of(site_of(shop.state, shop.catalogue), role, groups) as client:
        return (await client.get(path)).raise_for_status().text


async def test_an_event_names_its_objects_and_folds_its_other_fields(shop: FakeCluster) -> None:
    one = event("mirror_record_changed", 9, resource="db-data", servers=["n2", "n3"], epoch=7)
    shop.put(KEYS.event(one.id), one)
    row = (await page_of(shop, "/events")).partition(f'id="e{one.id}"')[2].partition("</li>")[0]
    shown, _, folded = row.partition("<details")
    assert 'href="/resource/db-data"' in shown
    assert "n2, n3" in shown
    assert "<dd>7</dd>" in folded


def test_backticks_become_code_and_markup_stays_text() -> None:
    assert environment().filters["prose"]("<b> `<i>` `") == "&lt;b&gt; <code>&lt;i&gt;</code> `"


async def test_a_planned_reboot_is_one_warning_and_hides_nothing_else(
    shop: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    faults = "tests.support.memory_store.faults.NoFaults"
    monkeypatch.setattr(f"{faults}.member_reachable", lambda _, server: server != "n3")
    reboot = Procedure(id="1", kind="server reboot", servers=("n3",), server="n3", step="power")
    shop.put(KEYS.procedure(CLUSTER), reboot)
    shop.put(KEYS.cordon("n3"), Cordon(server="n3", who="alice", procedure="1"))
    shop.remove(KEYS.session("n3"))
    report(shop, "failed", "unrelated")
    site = site_of(shop.state, shop.catalogue)
    async with client_of(site) as client:
        page = (await client.get("/")).text
        now = Moment.of(await site.live.view(), site.types)
    assert [item.subject for item in now.causes] == ["group/web", "cluster"]
    assert {item.subject for item in now.consequences[now.causes[1]]} == {"server/n3", "store"}
    assert "no answer from store member n3" in page.partition("Related warnings")[2]


async def test_a_cluster_shutdown_is_one_warning(shop: FakeCluster) -> None:
    servers = ("n1", "n2", "n3")
    shop.put(KEYS.procedure(CLUSTER), Procedure(id="1", kind="cluster shutdown", servers=servers))
    for name in servers:
        shop.put(KEYS.cordon(name), Cordon(server=name, who="alice", procedure="1"))
    assert re.findall(r"Related warnings: (\d)", await page_of(shop, "/")) == ["3"]


def test_a_command_that_only_shows_an_object_becomes_a_link() -> None:
    assert subject_of("clusterctl describe server/n1") == "server/n1"
    assert subject_of("clusterctl mirror status db-data") == "mirror/db-data"
    assert subject_of("clusterctl describe notifier/mail") == ""
    assert subject_of("on n2: clusterctl describe server/n1") == ""


def test_a_suggested_mirror_command_becomes_a_button_unless_the_server_is_open() -> None:
    discard = "clusterctl mirror discard data --server"
    assert operation_of(f"{discard} n1") == ("mirror-discard", "resource/data", "n1")
    assert operation_of(f"{discard} SERVER") is None


async def test_a_copy_links_to_its_mirror_except_on_that_page(shop: FakeCluster) -> None:
    mirror(shop, ("n2",), stage="joining", copied=1, to_copy=3)
    assert "Details of mirror/db-data" in await page_of(shop, "/")
    own = await page_of(shop, "/mirror/db-data")
    assert "Details of mirror" not in own
    assert "clusterctl mirror status" not in own


async def test_the_only_current_side_has_all_data_while_it_is_down(shop: FakeCluster) -> None:
    mirror(shop, ("n2",))
    shop.remove(KEYS.session("n2"))
    shop.remove(KEYS.mirror_status("n2", "db-data"))
    page = await page_of(shop, "/mirror/db-data")
    assert re.findall("has all data|may lack data", page) == ["has all data", "may lack data"]


async def test_the_overview_has_addresses_monitors_and_visible_relations(shop: FakeCluster) -> None:
    follower = "apiVersion: clusterctl/v1\nkind: Group\nmetadata: {name: cache}\n"
    follower += "spec: {after: [{group: db}]}\n"
    await apply(site_of(shop.state, shop.catalogue), follower)
    page = await page_of(shop, "/")
    for text in ("10.77.2.100", "Healthy monitors: 1/1", "after db"):
        assert text in page
    assert "after db" not in await page_of(shop, "/", Role.VIEWER, "cache")


async def test_the_overview_shows_a_pair_and_its_next_step(shop: FakeCluster) -> None:
    assert 'id="pair"' not in await page_of(shop, "/")
    shop.put(KEYS.spare, Spare(member="5a", servers=("n1", "n2")))
    shop.put(KEYS.vote("n1"), Vote(server="n1", boot_id="boot-n1", member="5a", fork="two holders"))
    for groups in ((), ("web",)):
        page = await page_of(shop, "/", Role.VIEWER, *groups)
        assert "Pair: forked" in page
        assert "store recover --lost SERVER" in page


async def test_the_overview_shows_sync_to_viewers_of_the_whole_cluster(shop: FakeCluster) -> None:
    async def line(*groups: str) -> str:
        page = await page_of(shop, "/", Role.VIEWER, *groups)
        return page.partition('id="sync"')[2].partition("</code>")[0]

    assert await line() == ""
    commit = Commit(id="abcdef0123")
    status = SyncStatus(syncer="s", origin="/<b>", source="sync", state="synced", commit=commit)
    shop.put(KEYS.sync_status, status)
    assert "warning" in await line()  # no syncer runs
    shop.put(KEYS.syncer("s"), Syncer(host="n1", origin=status.origin))
    assert re.search("Sync: synced.*/&lt;b&gt; abcdef0$", await line(), re.DOTALL)
    assert "warning" not in await line()
    assert await line("web") == ""
    shop.put(KEYS.sync_status, status.model_copy(update={"state": SyncState.SUSPENDED}))
    assert "warning" in await line()


async def test_the_editor_says_which_objects_sync_manages(shop: FakeCluster) -> None:
    group = "apiVersion: clusterctl/v1\nkind: Group\nmetadata: {name: cache}\nspec: {}\n"
    await apply(site_of(shop.state, shop.catalogue), group, "sync")
    synced, other = (f"/configure/edit/Group/{name}" for name in ("cache", "db"))
    assert "managed by sync" not in await page_of(shop, synced)
    status = SyncStatus(syncer="s", origin="/srv/site", source="sync", state="synced")
    shop.put(KEYS.sync_status, status)
    assert "managed by sync from /srv/site" in await page_of(shop, synced)
    assert "managed by sync" not in await page_of(shop, other)


async def test_a_server_reports_its_usage(shop: FakeCluster) -> None:
    usage = ServerUsage(
        cpu=12.4, load=1, memory=2**30, memory_total=2**32, uptime_s=3 * 86400, resources={}
    )
    asked = asyncio.create_task(page_of(shop, "/server/n1/usage", Role.VIEWER))
    while not (inquiries := shop.records(KEYS.inquiry(""))) and not asked.done():
        await asyncio.wait([asked], timeout=0.01)
    shop.put(KEYS.log_batch("n1", min(inquiries).rpartition("/")[2]), LogBatch(usage=usage))
    assert re.search(r"CPU</span> 12 %.*Uptime</span> 3 d", await asked, re.DOTALL)


@pytest.mark.parametrize(
    ("seconds", "text"), [(0.25, "250 ms"), (2.26, "2.3 s"), (26.92, "27 s"), (14400, "4 h")]
)
def test_durations_have_no_false_precision(seconds: float, text: str) -> None:
    assert environment().filters["duration"](seconds) == text


def test_the_start_is_divided_by_resource() -> None:
    own = event("resource_started", 0.875, "n1", group="web", resource="ip", duration_ms=250)
    other = event("resource_started", 0.875, "n1", group="db", resource="disk", duration_ms=250)
    events = sorted((*CRASH, own, other), key=lambda one: one.id)
    assert failover_of(GRANT, events).starts == (ResourceStart("ip", 0.625, 0.875),)
