"""Whole updates with move-back, of groups with random relations on random servers."""

import random
from itertools import combinations
from typing import Any

import pytest

from reconciler.decide.records.maintenance import (
    CLUSTER,
    CommandResult,
    Procedure,
    ProcedureKind,
    ProcedureState,
    ProcedureStep,
)
from tests.clusterctl.actions.obedient import Obedient

SERVERS = ("n1", "n2", "n3")


def random_cluster(rng: random.Random) -> tuple[dict[str, Any], dict[str, str]]:
    """Return four groups and homes that fit their relations. Each can always go somewhere."""
    homes = {name: rng.choice(SERVERS[: rng.choice((2, 3))]) for name in "abcd"}
    groups: dict[str, Any] = {name: {"servers": rng.sample(SERVERS, 3)} for name in homes}
    for key in ("with", "after", "stopAfter"):
        for one, other in combinations(rng.sample(sorted(homes), 4), 2):
            if rng.random() < 0.4:
                is_loose = key == "with" and (homes[one] != homes[other] or key in groups[one])
                entry = {"group": other} | ({"rule": "prefer"} if is_loose else {})
                groups[one].setdefault(key, []).append(entry)
    one, other = rng.sample(sorted(homes), 2)
    if homes[one] != homes[other] and rng.random() < 0.5:
        groups[one]["apart"] = [{"group": other}]
    elif homes[one] != homes[other]:
        groups[one]["exclusion"] = groups[other]["exclusion"] = "require"
    return groups, homes


@pytest.mark.parametrize(
    "seed", [*range(7), *(pytest.param(seed, marks=pytest.mark.long) for seed in range(7, 200))]
)
def test_the_update_ends_with_every_group_at_home(seed: int) -> None:
    groups, homes = random_cluster(random.Random(seed))
    scene = Obedient(groups, homes, seed)
    given = {"servers": SERVERS, "homes": homes, "move_back": True, "settle_s": 0}
    scene.put("procedures", CLUSTER, Procedure(id="1", kind=ProcedureKind.UPDATE, **given)).play()
    for _ in SERVERS:
        procedure, online = scene.tables["procedures"][CLUSTER].record, scene.online
        assert procedure.step is ProcedureStep.COMMAND, (procedure.reason, groups, homes)
        assert online.keys() == homes.keys()
        assert procedure.server not in online.values()
        relations = scene.snapshot().specs.relations
        assert all(online[name] == online[leader] for name, leader in relations.leader.items())
        assert all(online[a] != online[b] for a, others in relations.apart.items() for b in others)
        scene.log.clear()
        scene.put("procedures", CLUSTER, procedure.model_copy(update={"result": CommandResult()}))
        scene.play()
    assert scene.tables["procedures"][CLUSTER].record.state is ProcedureState.DONE
    assert scene.online == homes, f"{groups} {homes} from {online}: {scene.log}"
