"""From a form to a revision, with other people, other windows and bad input in the way."""

import asyncio
import io
import zipfile
from typing import Any

import pytest

from clusterctl.access.roles import Role
from clusterctl.web.api.site import Site
from reconciler.decide.records import Cordon
from specs.loading.load import load, read_sources
from tests.clusterctl.web.configure.pages_setup import MARKUP, RETRIES, SAVE, SCRIPT
from tests.support.api.given import PASSWORD
from tests.support.cli.fixtures import KEYS, SPECS, FakeCluster
from tests.support.cli.screens_setup import agent
from tests.support.configure.fixtures import REVIEW, WEB, Opener, apply, revision, text_of
from tests.support.console.shop import event
from tests.support.planning.device_rules_setup import tell
from tests.support.planning.plan_setup import on_n2
from tests.support.sync.fixtures import group


async def test_forms_that_are_sent_twice_make_one_revision(person: Opener, site: Site) -> None:
    before, editor = await text_of(site), await person(WEB, name="alice")
    await editor.press(SAVE, RETRIES)
    review = await editor.press(SAVE, RETRIES)
    assert "nothing that runs is interrupted" in review.words
    results = await asyncio.gather(review.press("Apply"), review.press("Apply"))
    assert {one.url for one in (*results, await review.press("Apply"))} == {"/configure/history/2"}
    assert await text_of(site) == before + "  activationRetries: 2\n"
    assert "spec.activationRetries: 0 → 2" in results[0].words
    back = await review.go("/configure/history/1/rollback")
    assert (await back.press("Apply", {"token": "of another plan"})).status == 409
    assert {(await back.press("Apply")).url for _ in "12"} == {"/configure/history/3"}
    assert await text_of(site) == before
    assert "Your draft is empty" in (await back.go(REVIEW)).words


async def test_the_second_editor_sees_both_changes(person: Opener, site: Site) -> None:
    alice, bob, before = await person(WEB), await person(WEB), await text_of(site)
    late = await bob.press(SAVE, {"spec.servers": ["n1", "n3"]})
    await (await alice.press(SAVE, RETRIES)).press("Apply")
    conflict = await late.press("Apply")
    assert (conflict.status, await revision(site)) == (409, 2)
    assert "+  activationRetries: 2" in conflict.words
    await apply(site, before + "  activationRetries: 3\n")
    conflict = await conflict.press("Keep only mine")  # that was said of another change
    await (await conflict.press("Keep both changes")).press("Apply")
    assert await text_of(site) == before.replace("n2", "n3") + "  activationRetries: 3\n"


async def test_a_second_window_overwrites_nothing_unseen(person: Opener) -> None:
    editor = await person(WEB)
    first = await editor.press(SAVE, RETRIES)
    warned = await editor.press(SAVE, {"spec.startup": "manual"})
    assert (warned.status, warned.fields["spec.startup"]) == (409, ["manual"])
    second = await warned.press(SAVE)
    assert (await first.press("Yes, discard all of it")).status == 409
    assert "Draft (0)" in (await second.press("Yes, discard all of it")).words


async def test_only_the_plan_that_was_shown_is_applied(
    person: Opener, site: Site, cluster: FakeCluster
) -> None:
    editor = await person("/configure/edit/Resource/web-ip")
    review = await editor.press(SAVE, {"spec.address": "10.77.2.101/24"})
    assert "web-ip, web-server restart on n1" in review.words
    on_n2(cluster)
    assert "restart on n2" in (await review.press("Apply")).words
    await review.post("/configure/paste", {"text": group("shop")})
    review = await review.go(REVIEW)
    cluster.put(KEYS.cordon("n1"), Cordon(server="n1"))
    assert "group/shop: starts on n2" in (await review.press("Apply")).words
    assert await revision(site) == 1


async def test_mistakes_are_named_and_nothing_typed_is_lost(person: Opener) -> None:
    editor = await person(WEB)
    page = await editor.press("Check", {"spec.servers": ["n1", "n22"]})
    assert "Group/web:5" in page.words
    assert page.words.count("did you mean 'n2'?") == 2  # beside the field, too
    assert "Apply" not in (await page.press(SAVE)).buttons
    for typed, said in (
        ({"text": ["a: [b"], "spec.startup": ["manual"]}, "until the YAML is corrected"),
        ({"metadata.labels": ["a", "1", "a", "2", "", ""]}, "a unique key"),
        ({"metadata.name": ["shop"]}, "kind and name cannot change"),
    ):
        page = await editor.press(SAVE, typed)
        assert said in page.words
        assert {name: page.fields[name] for name in typed} == typed
    new = await editor.go("/configure/new?topic=Group")
    assert "exists already" in (await new.press(SAVE, {"metadata.name": "web"})).words


async def test_markup_stays_text(person: Opener) -> None:
    editor = await (await person(WEB)).press("Check", {"metadata.annotations": [MARKUP, MARKUP]})
    review = await editor.press(SAVE)
    pages = [editor, review, await review.press("Apply", {"message": MARKUP})]
    pages += [await editor.press("Check", {"spec.startup": MARKUP})]
    pages += [await editor.go("/configure/history")]
    for page in pages:
        assert "<script>alert" not in page.html
        assert "<script>alert" in page.words


async def test_roles_limit_what_is_seen_and_changed(person: Opener, site: Site) -> None:
    await apply(site, group("shop"))
    assert (await person("/configure", Role.OPERATOR)).status == 403
    page = await person("/configure/download", Role.EDITOR, groups=("shop",))
    assert page.html == group("shop")
    refused = (WEB, "/configure/history/1", "/configure/choices", "/wizard")
    assert [(await page.go(url)).status for url in refused] == [400, 403, 403, 403]
    await page.post("/configure/paste", {"text": group("web")})
    assert "the shop" not in (review := await page.go(REVIEW)).words
    assert "outside the groups" in (await page.post(REVIEW, review.fields | {"apply": ""})).words
    own = await person(WEB, Role.EDITOR, groups=("web",))
    assert (await (await own.press(SAVE, RETRIES)).press("Apply")).status == 200
    assert await revision(site) == 3


async def test_another_source_is_taken_over_only_with_a_yes(person: Opener, site: Site) -> None:
    await apply(site, group("shop"), "ansible")
    page = await (await person("/configure")).press("Remove group/shop")
    review = await (await page.go(WEB)).press(SAVE, RETRIES)
    assert (await review.press("Apply")).status == 409
    asked = await review.press("Apply", {"take-over": "1"})
    done = await asked.press("Confirm", {"current_password": PASSWORD})
    assert (done.status, await revision(site)) == (200, 3)
    assert "- resource/shop-app" in done.words


async def test_a_download_can_be_applied(person: Opener, site: Site, cluster: FakeCluster) -> None:
    page = await person("/configure/download")
    assert sorted(page.html.split("---\n")) == sorted(SPECS.split("---\n"))
    await apply(site, SCRIPT, script=b"#!/bin/sh\nold\n")
    editor = await page.go("/configure/edit/Resource/queue")
    await editor.press("Save to the draft", {"file:start.sh": "#!/bin/sh\r\nnew\r\n"})
    packed = (await page.client.get("/configure/download?only=draft")).content
    zipfile.ZipFile(io.BytesIO(packed)).extractall(cluster.directory)
    (item,) = load(
        read_sources([str(cluster.directory / "demo")], None), site.types
    ).objects.values()
    assert (item.text, item.files) == (SCRIPT, {"start.sh": "#!/bin/sh\nnew\n"})


async def test_the_wizard_is_resumed_and_asks_before_it_goes_without_fencing(
    person: Opener, site: Site, cluster: FakeCluster
) -> None:
    old = event("group_granted", 0, group="shop", server="n1", previous_owner="n2", proof="fenced")
    cluster.put(KEYS.event(old.id), old)
    page = await (await person("/configure/edit/Server/n3?step=3")).press("Remove fencing")
    page = await (await page.press("Save to the draft")).press("Test now")
    page = await page.press("Confirm", {"current_password": PASSWORD})
    assert "outlet 2 is on" in page.words
    page, answers = await page.go("/wizard/4"), {"name": "shop", "address": "10.77.2.9/24"}
    assert (
        "exists already" in (await page.press("Create the group", answers | {"name": "web"})).words
    )
    assert {(await page.press("Create the group", answers)).url for _ in "12"} == {"/wizard/5"}
    assert "shop-server starts after shop-address." in (await page.go("/wizard")).words
    await (await page.go("/wizard/6")).press("Add these monitors")
    review = await page.go("/wizard/7")
    assert (await page.post("/wizard/3", {"consent": "yes"})).status == 422
    assert (await review.press("Apply")).status == 422
    await page.post("/wizard/3", {"consent": "I accept manual failover"})
    assert (await review.press("Apply")).words.count("not tested") == 2
    assert "type: address" in await text_of(site, "Monitor/shop-address-check")


@pytest.mark.parametrize("engine", ["", "drbd"])
async def test_the_wizard_takes_drbd_only_on_request(
    person: Opener, site: Site, cluster: FakeCluster, engine: str
) -> None:
    for server in ("n1", "n2"):
        tell(cluster, server, drbd="8.4.11")
    page = await person("/wizard/4?template=postgres")
    await site.live.until(lambda view: "n2" in view.cluster.records.server_facts, 10.0)
    answers = {"name": "db", "address": "10.77.2.9/24", "servers": ["n1", "n2"], "engine": engine}
    assert {(await page.press("Create the group", answers)).url for _ in "12"} == {"/wizard/5"}
    await (await page.go(REVIEW)).press("Apply")
    text = await text_of(site, "Resource/db-disk")
    assert ("engine: drbd\n" in text) is bool(engine)
    assert ("It does not support" in text) is bool(engine)


@pytest.mark.long
async def test_servers_offer_values(person: Opener, cluster: FakeCluster, beside: Any) -> None:
    cluster.monkeypatch.setattr("clusterctl.web.console.configure.choices.REPLY_TIMEOUT_S", 50.0)
    for name in ("n2", "n3"):
        cluster.remove(KEYS.session(name))
    beside(agent(cluster, "n1"))
    page = await person("/configure/choices")
    assert '<option value="root">' in page.html
    assert "No answer from n2, n3." in page.words


ODD_VALUES = ("null", "1", "[]", "{}", "[[a], {b: c}]", "{'': [1]}", ".nan", '"\\0\\ud800"', "*a")


@pytest.mark.long
@pytest.mark.timeout(400)
async def test_no_input_is_answered_with_a_fault(person: Opener, site: Site) -> None:
    editor = await person(WEB)
    head = "apiVersion: clusterctl/v1\nmetadata: {name: web}\n"
    places = (
        "%s",
        "kind: %s",
        "{kind: Group, metadata: {name: %s}}",
        head + "kind: Group\nspec: %s",
    )
    places += (head + "kind: Group\nspec: {servers: %s, after: %s, startup: %s, failover: %s}",)
    places += (head + "kind: Server\nspec: {addresses: %s, fencing: {levels: [%s, {type: %s}]}}",)
    places += (head + "kind: Resource\nspec: {type: ocf, agent: %s, group: %s, parameters: %s}",)
    for text in (place.replace("%s", value) for place in places for value in ODD_VALUES):
        page = await (await editor.go(WEB)).press("Check", {"text": text})
        assert (await page.press(SAVE)).status < 500, text
        assert (await page.post("/configure/new", page.fields | {"save": ""})).status < 500, text
        assert (await page.press("Check", {"add": "spec.after", **RETRIES})).status < 500, text
    for step in range(9):
        assert (await editor.go(f"/wizard/{step}")).status == 200
    for url in (
        "new",
        "new?topic=fence/ipmi",
        "edit/x",
        "history/0",
        "history/²",
        "history/1?from=9",
    ):
        assert (await editor.go(f"/configure/{url}")).status == 400, url
    large = await (await editor.go(WEB)).press(SAVE, {"text": "#" * 2**20})
    assert "would exceed 1 MiB" in large.words
    assert await revision(site) == 1
