"""The API refuses an action that an old agent would ignore, with the status of release 0.2.0."""

import pytest

from reconciler.decide.records import Session
from tests.clusterctl.web.api.fixtures import V1
from tests.support.cli.fixtures import KEYS


@pytest.mark.parametrize(("verb", "target"), [("drain", "server/n1"), ("pause", "cluster")])
@pytest.mark.parametrize("path", ["operations/plan", "operations"])
async def test_a_timed_action_is_a_conflict(world, verb, target, path):
    for key, value in world.cluster.records(KEYS.session("")).items():
        world.cluster.put(key, Session.from_bytes(value).model_copy(update={"features": ()}))
    client = await world.program("admin")
    action = {"verb": verb, "target": target, "seconds": 60}
    answer = await client.post(f"{V1}/{path}", json=action, headers={"Idempotency-Key": "a" * 16})
    assert (answer.status_code, "too old" in answer.text) == (409, True)
