"""Logins and their end, under wrong clocks, on other servers, and without a quorum."""

import re

import httpx2
import pytest

from clusterctl.access import audit
from clusterctl.access.accounts import NewToken, NewUser, UserChange
from clusterctl.access.audit import read_audit
from clusterctl.access.sessions import ticket_of
from reconciler.decide.records.notices import ListenerStatus
from reconciler.ports.store import Denied
from tests.clusterctl.web.api.fixtures import MOVE, V1, World
from tests.support.api.given import PASSWORD, accounts_of, log_in, login_url
from tests.support.cli.fixtures import KEYS, FakeCluster
from tests.support.memory_store.faults import Fate

N1 = "https://10.77.1.11:7480"


async def is_in(client: httpx2.AsyncClient) -> bool:
    return {200: True, 401: False}[(await client.get(f"{V1}/me")).status_code]


async def test_a_session_lasts_its_time_whatever_the_clocks_say(world: World) -> None:
    behind, ahead = world.server("n1", -3600), world.server("n2", 3600)
    first = await world.client("viewer", on=behind, login={"session": "10m"})
    token = await accounts_of(behind).create_token(NewToken(name="t", seconds=600))
    other, program = await world.same_on(ahead, first), await world.client(on=ahead)
    program.headers["Authorization"] = f"Bearer {token}"
    assert [await is_in(one) for one in (first, other, program)] == [True] * 3
    assert not await is_in(await world.same_on(world.server("n3", 86400), first))
    world.let_pass(601)
    assert [await is_in(one) for one in (first, other, program)] == [False] * 3


async def test_changes_of_an_account_reach_its_sessions(world: World) -> None:
    client, accounts = await world.client("admin", name="ann"), world.accounts
    await accounts.change_user("ann", UserChange(role="viewer"))
    assert (await client.get(f"{V1}/users")).status_code == 403
    for end in (
        lambda: client.post(f"{V1}/logout"),
        lambda: accounts.end_sessions("ann"),
        lambda: accounts.change_user("ann", UserChange(password=PASSWORD)),
        lambda: accounts.remove("user", "ann"),
    ):
        assert await log_in(client, "ann") == 200
        copy = await world.same_on(world.server("n2"), client)
        await end()
        assert not await is_in(copy)


async def test_forged_and_oversized_requests_are_refused(world: World) -> None:
    client, program = await world.client("operator"), await world.program("viewer")
    for headers in ({"X-CSRF-Token": ""}, {"Origin": "null"}, {"Sec-Fetch-Site": "same-site"}):
        assert (
            await client.post(f"{V1}/operations", json=MOVE, headers=headers)
        ).status_code == 403
    answer = await client.post(f"{V1}/operations", content=b" " * 70_000)
    assert answer.status_code == 413
    assert "script-src 'self';" in answer.headers["content-security-policy"]
    stored = b"".join(world.cluster.records(KEYS.root).values()).decode()
    for text in (PASSWORD, *client.cookies.values(), program.headers["Authorization"]):
        assert text[-20:] not in stored
    program.headers["Authorization"] += "0"
    assert not await is_in(program)


async def test_guessing_is_slowed_and_pushes_no_change_out_of_the_audit(world: World) -> None:
    world.cluster.monkeypatch.setattr(audit, "TRIM_EVERY", 1)
    world.cluster.monkeypatch.setitem(audit.MOST, "refusal", 1)
    client = await world.client("viewer", name="ann")
    assert [await log_in(client, "ann", "guess") for _ in range(6)] == [401] * 5 + [429]
    kinds = [entry.kind for entry in await read_audit(world.site.vault)]
    assert kinds == ["refusal", "refusal", "login", "change"]
    client.headers["X-CSRF-Token"] = (await client.get(f"{V1}/me")).json()["csrf"]
    assert (await client.post(f"{V1}/confirm", json={"password": PASSWORD})).is_success


async def test_a_link_logs_in_once_and_a_new_one_stands_for_the_password(world: World) -> None:
    link, client = await login_url(world.site, ""), await world.client()
    answer = await client.get(f"{link}&next=//127.0.0.2")
    assert answer.headers["location"] == "/"
    assert "HttpOnly" in answer.headers["set-cookie"]
    assert (await (await world.client()).get(link)).status_code == 401
    world.let_pass(301)
    form = {"name": "t", "csrf": (await client.get(f"{V1}/me")).json()["csrf"]}
    assert "--print-url" in (await client.post("/settings/tokens", data=form)).text
    form["current_password"] = await login_url(world.site, "")
    assert "cctl_t_" in (await client.post("/settings/tokens", data=form)).text


@pytest.mark.parametrize("is_lost", [False, True])
async def test_a_ticket_carries_a_session_to_another_server(world: World, is_lost: bool) -> None:
    world.cluster.put(KEYS.listener_status("n1", "main"), ListenerStatus(url="https://127.0.0.9"))
    second = world.server("n2")
    first, other = (
        await world.client("viewer"),
        await world.client(on=second, network="private"),
    )
    (ticket,) = re.findall(r'name="ticket" value="(.*?)"', (await first.get("/settings")).text)
    as_cookie = {"Cookie": f"{next(iter(first.cookies))}={ticket}"}
    assert (await other.get(f"{V1}/me", headers=as_cookie)).status_code == 401
    world.quorum.is_lost = is_lost
    for given, origin, status in (
        (ticket[:33] + "0" * 64, N1, 401),
        (ticket, "null", 401),
        (ticket, N1, 303),
    ):
        answer = await other.post("/handover", data={"ticket": given}, headers={"Origin": origin})
        assert answer.status_code == status
    assert N1 in (await other.get(f"{V1}/status")).headers["content-security-policy"]
    world.quorum.is_lost = False
    await second.live.close()
    second.vault.note_silence(False)
    assert await is_in(other)
    assert await world.server("n3").sessions.hand_over(
        ticket_of(*other.cookies.values()), "127.0.0.1"
    )
    await first.post("/logout")
    assert not await is_in(other)


async def test_without_a_quorum_people_log_in_and_read(world: World) -> None:
    earlier = await world.client("operator", name="ann")
    world.quorum.is_lost = True
    later = await world.client(on=world.server("n2"))
    assert await log_in(later, "ann", "guess") == 401
    assert await log_in(later, "ann") == 200
    for client in (earlier, later):
        status = (await client.get(f"{V1}/status")).json()
        assert (status["state"], status["stale"]["reason"]) == ("critical", "no leader")
        assert status["groups"][1]["owner"] == "n1"
        assert (await client.post(f"{V1}/operations", json=MOVE)).status_code == 503
    world.quorum.is_lost = False
    assert (await later.post(f"{V1}/operations", json=MOVE)).status_code == 401
    assert (await earlier.post(f"{V1}/operations", json=MOVE)).status_code == 202


async def test_a_logout_without_a_quorum_holds_on_its_server(world: World) -> None:
    client = await world.client("viewer")
    copy = await world.same_on(world.site, client)
    world.quorum.is_lost = True
    await client.post("/logout")
    assert not client.cookies
    assert not await is_in(copy)


async def test_a_server_without_the_admin_key_says_so(world: World) -> None:
    await world.accounts.add_user(NewUser(name="ann", role="operator", password=PASSWORD))
    world.quorum.fate = lambda what, _: Fate(error=Denied() if what == "commit" else None)
    client = await world.client()
    assert await log_in(client, "ann") == 200
    assert "no valid admin key" in (await client.post(f"{V1}/operations", json=MOVE)).text


async def test_long_tokens_expire_and_are_swept(world: World) -> None:
    later = world.server("n2", 91 * 86400)
    assert not await is_in(await world.same_on(later, await world.program("viewer")))
    await accounts_of(later).create_token(NewToken(name="new"))
    assert len(world.cluster.records(KEYS.access("tokens", ""))) == 1


def test_commands_manage_users_and_tokens(two_groups: FakeCluster) -> None:
    for line, code, said in (
        ("user add ann --role operator --group wbe", 2, "did you mean 'web'"),
        ("user add ann --role admin --group web", 2, "cannot be limited to groups"),
        ("user add a/b", 2, "a name may have"),
        ("user add ann --group web", 0, "created"),
        ("user add ann", 4, "exists already"),
        ("user set ann --role editor", 0, "configured"),
        ("user list", 0, "ann +editor +web +password"),
        ("user password anne", 2, "did you mean 'ann'"),
        ("token create ci --for 0", 2, "seconds"),
        ("token create ci", 0, r"^cctl_ci_\w{48}$"),
        ("token revoke ci", 0, "deleted"),
        ("audit --since 7d", 0, "remove +token/ci"),
    ):
        result = two_groups.run(*line.split(), stdin=PASSWORD.encode())
        assert (result.code, bool(re.search(said, result.out + result.err))) == (code, True), result
    assert two_groups.run("user", "password", "ann", stdin=b"short\n").code == 2
