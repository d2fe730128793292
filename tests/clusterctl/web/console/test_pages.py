"""The pages as HTML, on a store in memory."""

import asyncio
import re
from html import unescape

import httpx2
import pytest

from clusterctl.access.roles import Role
from clusterctl.web.console.frame.render import local_path
from clusterctl.web.console.frame.templates import operation_of
from reconciler.decide.records import FenceRecord
from tests.support.api.given import PASSWORD, client_of, site_of
from tests.support.cli.fixtures import KEYS, FakeCluster
from tests.support.console.shop import (
    GRANT,
    MARKUP,
    OPERATION,
    PAGES,
    event,
    lose_n1,
    probe,
    trouble,
)


async def form_of(client: httpx2.AsyncClient, path: str) -> dict[str, str]:
    answer = await client.get(path, headers={"HX-Request": "true"})
    assert answer.status_code == 200, answer.text
    return dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', answer.text))


def asked(shop: FakeCluster) -> list[tuple[str, str]]:
    return [(one.kind, one.target) for one in shop.operations() if one.is_open]


async def test_each_page_shows_its_records_and_loads_nothing_from_elsewhere(
    shop: FakeCluster,
) -> None:
    async with client_of(site_of(shop.state, shop.catalogue)) as client:
        for path, text in PAGES.items():
            answer = await client.get(path)
            assert (path, answer.status_code) == (path, 200)
            assert text in answer.text, path
            assert not re.search(r'(src|href)="(\w+:|//)', answer.text)
        first = await client.get("/")
        files = [await client.get(url) for url in set(re.findall(r'/static/[^"]+', first.text))]
    assert "The cluster is healthy" in first.text
    assert "Needs attention" not in first.text
    assert {file.status_code for file in files} == {200}
    assert sum(one.num_bytes_downloaded for one in (first, *files)) < 150 * 1024


async def test_trouble_comes_first_and_its_texts_stay_text(shop: FakeCluster) -> None:
    trouble(shop, MARKUP)
    async with client_of(site_of(shop.state, shop.catalogue)) as client:
        pages = {path: await client.get(path) for path in PAGES if "?" not in path}
        pages["search"] = await client.get("/events", params={"q": MARKUP, "path": MARKUP})
    for path, answer in pages.items():
        assert (path, answer.status_code) == (path, 200)
        assert "<script>" not in answer.text
        assert MARKUP in unescape(answer.text)
    first = pages["/"].text
    assert first.index('id="group:web"') < first.index('id="group:db"')
    assert 'href="/group/web">Details of group/web' in first
    assert "25 % copied" in first


async def test_a_lost_owner_is_not_green(shop: FakeCluster) -> None:
    lose_n1(shop)
    async with client_of(site_of(shop.state, shop.catalogue)) as client:
        cell = (await client.get("/")).text.partition('id="web@n1"')[2].partition("</td>")[0]
        monitor = (await client.get("/monitor/web-answers")).text
    assert "blocked" in cell
    assert "mark ok" not in cell + monitor


async def test_a_server_that_stays_off_can_be_switched_on_from_the_first_page(
    shop: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    faults = "tests.support.memory_store.faults.NoFaults"
    monkeypatch.setattr(f"{faults}.member_reachable", lambda _, server: server != "n3")
    off = FenceRecord(server="n3", outcome="confirmed-off", covers=("boot-n3",), executor="n1")
    shop.put(KEYS.fence("n3"), off)
    async with client_of(site_of(shop.state, shop.catalogue)) as client:
        assert "/act/fence-on?target=server/n3" in (await client.get("/")).text


async def test_a_group_is_as_bad_as_its_monitor(shop: FakeCluster) -> None:
    probe(shop, "faulty")
    async with client_of(site_of(shop.state, shop.catalogue)) as client:
        listed = (await client.get("/groups?troubled=1")).text
    assert re.findall(r'id="group:(\w+)"', listed) == ["web"]


async def test_wrong_addresses_get_one_clear_message(shop: FakeCluster) -> None:
    async with client_of(site_of(shop.state, shop.catalogue)) as client:
        for path, status, text in (
            ("/group/wbe", 404, "did you mean 'web'?"),
            ("/mirror/web-ip", 404, "there is no mirror/web-ip"),
            ("/failover/1", 404, "there is no event/1"),
            ("/logs/listener/x", 404, "there is no listener/x"),
            ("/simulator?kill=n9", 400, "there is no server 'n9'"),
            ("/act/move?target=server/n1", 400, "group/NAME"),
            ("/act/pause?target=cluster&seconds=soon", 400, "seconds"),
        ):
            answer = await client.get(path)
            assert (path, answer.status_code, text in unescape(answer.text)) == (path, status, True)


async def test_people_see_only_what_their_role_allows(shop: FakeCluster) -> None:
    site = site_of(shop.state, shop.catalogue)
    async with client_of(site, Role.VIEWER) as viewer:
        assert not re.search("/act/|/logs/|the shop", (await viewer.get("/group/web")).text)
        for path in ("/logs/group/web", "/act/stop?target=group/web"):
            assert (await viewer.get(path)).status_code == 403
    async with client_of(site, Role.OPERATOR, ("db",)) as of_db:
        for path in ("/", "/groups", "/events", "/operations", "/server/n1"):
            answer = await of_db.get(path)
            assert (answer.status_code, "web" in answer.text) == (200, False)
        for path in ("/group/web", f"/failover/{GRANT.id}", f"/operation/{OPERATION.id}"):
            assert (await of_db.get(path)).status_code == 404
        for path in ("/health", "/simulator", "/fleet", "/logs/server/n1"):
            assert (await of_db.get(path)).status_code == 403


async def test_a_form_sent_twice_is_one_operation(shop: FakeCluster) -> None:
    async with client_of(site_of(shop.state, shop.catalogue)) as client:
        form = await form_of(client, "/act/move?target=group/web")
        assert asked(shop) == []
        one, two = await asyncio.gather(*(client.post("/act/move", data=form) for _ in range(2)))
    assert one.headers["location"] == two.headers["location"]
    assert asked(shop) == [("move", "group/web")]


async def test_the_second_of_two_operators_is_told_of_the_first(shop: FakeCluster) -> None:
    async with (
        client_of(site_of(shop.state, shop.catalogue)) as one,
        client_of(site_of(shop.state, shop.catalogue)) as two,
    ):
        move = await form_of(one, "/act/move?target=group/web")
        stop = await form_of(two, "/act/stop?target=group/web")
        both = await asyncio.gather(
            one.post("/act/move", data=move), two.post("/act/stop", data=stop)
        )
    texts = {answer.status_code: answer.text for answer in both}
    assert texts.keys() == {303, 409}
    assert "has already requested" in texts[409]
    assert len(asked(shop)) == 1


@pytest.mark.parametrize(("verb", "kind"), [("fence", "fence"), ("fence-confirm", "confirm-fence")])
async def test_fencing_needs_its_plan_and_the_typed_name(
    shop: FakeCluster, verb: str, kind: str
) -> None:
    shop.remove(KEYS.session("n1"))
    lose_n1(shop)
    async with client_of(site_of(shop.state, shop.catalogue)) as client:
        form = await form_of(client, f"/act/{verb}?target=server/n1")
        form |= {"name": "n1", "current_password": PASSWORD}
        for wrong in ({"name": "n2"}, {"agreed": ""}, {"key": ""}):
            assert (await client.post(f"/act/{verb}", data=form | wrong)).status_code == 409
        assert asked(shop) == []
        await client.post(f"/act/{verb}", data=form)
    assert asked(shop) == [(kind, "server/n1")]


async def test_an_operation_has_its_steps_though_a_clock_is_an_hour_off(shop: FakeCluster) -> None:
    for one in (
        event("group_failed", 541, "n2", group="web", reason="before"),
        event("operation_started", 540, operation=OPERATION.id),
        event("group_failed", 4141, "n1", group="web", reason="meanwhile"),
        event("operation_finished", 542, operation=OPERATION.id),
        event("group_failed", 550, group="web", reason="afterwards"),
    ):
        shop.put(KEYS.event(one.id), one)
    async with client_of(site_of(shop.state, shop.catalogue)) as client:
        page = (await client.get(f"/operation/{OPERATION.id}")).text
    assert re.findall(r"on this server: (\w+)", page) == ["meanwhile"]


async def test_a_form_sends_the_duration_that_was_planned(shop: FakeCluster) -> None:
    async with client_of(site_of(shop.state, shop.catalogue)) as client:
        page = (await client.get("/act/pause?target=cluster&seconds=7200")).text
    assert '"7200.0" selected>120 min' in page


async def test_events_are_filtered_and_paged_without_a_gap(shop: FakeCluster) -> None:
    for number in range(101):
        one = event("warning_posted", 100 + number, message=f"note {number}.", group="db")
        shop.put(KEYS.event(one.id), one)
    async with client_of(site_of(shop.state, shop.catalogue)) as client:
        first = (await client.get("/events?about=db&severe=1")).text
        (older,) = re.findall(r'href="([^"]+)">Older events', first)
        second = (await client.get(unescape(older))).text
    assert re.findall(r"note (\d+)\.", first + second) == [str(n) for n in range(100, -1, -1)]
    assert not re.search("Older events|misses heartbeats", second)


async def test_a_cluster_without_specs_leads_to_the_wizard(cluster: FakeCluster) -> None:
    async with client_of(site_of(cluster.state)) as client:
        assert "Set up the first one" in (await client.get("/")).text
        for path in ("/groups", "/events", "/operations", "/health", "/fleet"):
            assert (await client.get(path)).status_code == 200


@pytest.mark.parametrize("text", ["", "//other", "/\\other", "/\t/other", "javascript:1", "/a\n"])
def test_only_own_addresses_are_returned_to(text: str) -> None:
    assert local_path(text) == "/"


def test_next_commands_become_buttons_only_if_they_mean_the_same() -> None:
    assert operation_of("clusterctl undrain n1") == ("undrain", "server/n1", "")
    assert operation_of("clusterctl clear server/n1") == ("clear", "server/n1", "")
    assert operation_of("clusterctl start group/web --preempt") is None
