"""What each role sees and changes."""

import re

from clusterctl.access.accounts import NewUser
from clusterctl.api.gate import PUBLIC
from tests.api.conftest import MOVE, PAYROLL, V1, World
from tests.api.given import PASSWORD, app_of
from tests.clusterctl.conftest import KEYS
from tests.notices.given import document, event

SERVER = "{group: web, type: application, command: [python3, -m, http.server]%s}"


async def test_no_route_answers_a_stranger(world: World) -> None:
    stranger = await world.client()
    for route in app_of(world.site).routes:
        path = re.sub("{.*?}", "web", route.path)
        if path not in PUBLIC and not path.startswith(("/static/", "/login/")):
            answer = await stranger.get(path)
            assert answer.status_code == 401 or answer.headers["location"].startswith("/login?")


async def test_a_viewers_token_changes_nothing(world: World) -> None:
    viewer = await world.program("viewer")
    await world.accounts.add_user(NewUser(name="web", password=PASSWORD))
    before = world.cluster.records(KEYS.root)
    user = {"name": "x", "password": PASSWORD, "repeated": PASSWORD}
    bodies = {"operations": MOVE, "users": {"name": "x"}, "tokens": {"name": "x"}}
    for route in app_of(world.site).routes:
        path = re.sub("{.*?}", "web", route.path.replace("{verb}", "move"))
        for method in route.methods - {"GET", "HEAD"} if "/log" not in path else ():
            body = {"json": bodies.get(path.rpartition("/")[2], {})}
            sent = body if path.startswith(V1) else {"data": MOVE | user}
            assert 400 <= (await viewer.request(method, path, **sent)).status_code < 500, path
    after = world.cluster.records(KEYS.root)
    assert {k: v for k, v in after.items() if "/audit/refusal/" not in k} == before
    for path in ("/users", "/tokens", "/audit"):
        assert (await viewer.get(V1 + path)).status_code == 403
        assert (await viewer.get("/settings" + path)).status_code == 403


async def test_reads_reveal_only_what_the_role_may_know(world: World) -> None:
    failed = event("resource_failed", resource="pay", group="payroll", output="hunter2")
    world.cluster.put(KEYS.event(failed.id), failed)
    editor, viewer = await world.program("editor"), await world.program("viewer")
    await editor.post(f"{V1}/operations", json={"verb": "start", "target": "group/payroll"})
    scoped = await world.client("editor", "web")
    assert "about" in (await viewer.get(f"{V1}/events?group=web")).json()["error"]
    for path in ("events", "objects/resources", "objects/resource/pay"):
        assert "hunter2" in (await editor.get(f"{V1}/{path}")).text
        assert "hunter2" not in (await viewer.get(f"{V1}/{path}")).raise_for_status().text
    for path in ("status", "events", "objects/resources", "objects/ops", "objects/group/payrol"):
        assert "payroll" in (await viewer.get(f"{V1}/{path}")).text
        assert "payroll" not in (await scoped.get(f"{V1}/{path}")).text
    assert "http.server" in (await scoped.get(f"{V1}/objects/resource/web-server")).json()["yaml"]


async def test_an_operator_stays_within_the_groups(world: World) -> None:
    scoped, whole = await world.program("operator", "web"), await world.program("editor")
    for client, verb, target, status in (
        (scoped, "start", "group/payroll", 404),
        (scoped, "drain", "server/n3", 403),
        (scoped, "pause", "cluster", 403),
        (whole, "fence-confirm", "server/n3", 403),
        (scoped, "stop", "resource/web-ip", 202),
    ):
        answer = await client.post(f"{V1}/operations", json={"verb": verb, "target": target})
        assert answer.status_code == status, answer.text
    assert (await scoped.post(f"{V1}/operations", json=MOVE | {"to": "n3"})).status_code == 409
    follower = document("Group", "cache", "{with: [{group: web}]}")
    (await whole.post(f"{V1}/apply", json={"yaml": follower})).raise_for_status()
    assert (await scoped.post(f"{V1}/operations", json=MOVE)).status_code == 403


async def test_an_editor_changes_nothing_that_runs_as_root(world: World) -> None:
    whole, scoped = await world.program("editor"), await world.client("editor", "web")
    address = "{group: web, type: floating-ip, address: 10.77.2.9/24}"
    for client, kind, name, spec, status in (
        (scoped, "Resource", "web-server", SERVER % ", stopTimeout: 77s", 200),
        (whole, "Resource", "web-server", SERVER.replace("python3", "sh") % "", 403),
        (whole, "Resource", "new", SERVER % "", 403),
        (whole, "Group", "web", "{proofs: [none]}", 403),
        (whole, "Listener", "mine", "{}", 403),
        (whole, "Resource", "new", address, 200),
        (scoped, "Resource", "new", address, 403),
        (scoped, "Resource", "pay", PAYROLL, 403),
    ):
        answer = await client.post(f"{V1}/plan", json={"yaml": document(kind, name, spec)})
        assert answer.status_code == status, (spec, answer.text)
    assert (await scoped.post(f"{V1}/plan", json={"remove": ["resource/pay"]})).status_code == 404
