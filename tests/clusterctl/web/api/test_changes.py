"""Operations and specs: their plans, and that each happens once."""

import asyncio
import re

from tests.clusterctl.web.api.changes_setup import KEY, changes, slow_writes
from tests.clusterctl.web.api.fixtures import FENCE, MOVE, V1, World
from tests.support.api.given import PASSWORD
from tests.support.cli.fixtures import KEYS
from tests.support.notices.given import document

DB = {"yaml": document("Group", "db", "{}")}


async def test_plans_come_from_the_agents_rules(world: World) -> None:
    client = await world.client("operator")
    plan = (await client.post(f"{V1}/operations/plan", json=FENCE)).json()
    assert [(e["group"], e["stopsOn"], e["startsOn"]) for e in plan["effects"]] == [
        ("web", "n1", "n2")
    ]
    assert plan["needsPassword"]
    plan = (await client.post(f"{V1}/operations/plan", json=MOVE | {"to": "n3"})).json()
    assert plan["refusal"].startswith("n3 cannot run group web")
    for wrong in ({"target": "server/n1"}, {"seconds": 5}, {"target": "group/"}, {"too": "n2"}):
        assert (await client.post(f"{V1}/operations", json=MOVE | wrong)).status_code == 400
    assert world.cluster.operations() == []


async def test_one_key_is_one_change_on_all_servers(world: World) -> None:
    first = await world.program("admin")
    both = (first, await world.same_on(world.server("n2", 3600), first))
    slow_writes(world)
    for path, body, field in (("operations", MOVE, "operation"), ("apply", DB, "revision")):
        posts = (c.post(f"{V1}/{path}", json=body, headers={"Idempotency-Key": path}) for c in both)
        one, other = await asyncio.gather(*posts)
        assert one.json()[field] == other.json()[field]
    assert [one.who for one in world.cluster.operations()] == ["token:admin"]
    assert await changes(world, "token:admin") == ["apply", "move"]
    reused = await first.post(f"{V1}/operations", json=MOVE, headers={"Idempotency-Key": "apply"})
    assert reused.status_code == 409


async def test_of_two_operators_with_one_plan_the_second_is_told(world: World) -> None:
    both = [await world.client("operator", on=world.server(name)) for name in ("n1", "n2")]
    agreed = {"agreed": (await both[0].post(f"{V1}/operations/plan", json=MOVE)).json()["digest"]}
    slow_writes(world)
    posts = (one.post(f"{V1}/operations", json=MOVE | agreed, headers=KEY) for one in both)
    answers = {answer.status_code: answer.text for answer in await asyncio.gather(*posts)}
    (operation,) = world.cluster.operations()
    assert f"{operation.who} has already requested" in answers[409]
    assert operation.to == "n2"


async def test_a_confirmation_is_for_the_boot_of_its_plan(world: World) -> None:
    client, confirm = await world.program("admin"), FENCE | {"verb": "fence-confirm"}
    for key in (KEYS.session("n1"), KEYS.server_status("n2"), KEYS.server_status("n3")):
        world.cluster.remove(key)
    confirm["agreed"] = (await client.post(f"{V1}/operations/plan", json=confirm)).json()["digest"]
    key = KEYS.group("web")
    owned = world.cluster.records(key)[key]
    for boot, status in ((b"later", 409), (b"boot-n1", 202)):
        world.cluster.put(key, owned.replace(b"boot-n1", boot))
        assert (await client.post(f"{V1}/operations", json=confirm)).status_code == status
    cancel = {"verb": "cancel", "target": f"operation/{world.cluster.operations()[0].id}"}
    assert (await client.post(f"{V1}/operations", json=cancel)).status_code == 202


async def test_a_late_repetition_does_not_end_a_newer_pause(world: World) -> None:
    client, resume = await world.program("operator"), {"verb": "resume", "target": "cluster"}
    await client.post(f"{V1}/operations", json=resume, headers=KEY)
    await client.post(f"{V1}/operations", json=resume | {"verb": "pause"})
    assert (await client.post(f"{V1}/operations", json=resume, headers=KEY)).json()["repeated"]
    assert len(world.cluster.records(KEYS.pause(""))) == 1


async def test_apply_keeps_to_its_plan_and_reads_no_files(world: World) -> None:
    client = await world.program("admin")
    agreed = {"agreed": (await client.post(f"{V1}/plan", json=DB)).json()["digest"]}
    other = {"yaml": document("Group", "other", "{}")}
    assert (await client.post(f"{V1}/apply", json=other | agreed)).status_code == 409
    assert (await client.post(f"{V1}/apply", json=DB | agreed)).json() == {"revision": 3}
    assert (await client.get(f"{V1}/objects/group/db")).status_code == 200
    script = document("Notifier", "n", "{script: {file: Makefile}}")
    answer = await client.post(f"{V1}/plan", json={"yaml": script})
    assert re.match(r"yaml:5:.*not among the files", answer.json()["error"])


async def test_fence_delete_and_accounts_need_the_password_again(world: World) -> None:
    client = await world.client("admin")
    asked = {"operations": FENCE, "apply": {"remove": ["resource/pay"]}, "tokens": {"name": "t"}}
    assert (await client.post(f"{V1}/confirm", json={"password": "no"})).status_code == 403
    for path, body in asked.items():
        assert (await client.post(f"{V1}/{path}", json=body)).json()["code"] == "password-needed"
    await client.post(f"{V1}/confirm", json={"password": PASSWORD})
    for path, body in asked.items():
        assert (await client.post(f"{V1}/{path}", json=body)).is_success
    world.let_pass(301)
    assert (await client.post(f"{V1}/operations", json=FENCE)).status_code == 403
