"""The index of owners answers what going through all records would."""

import random

from reconciler.decide.memo import with_memo
from reconciler.decide.owner_index import OwnerIndex
from reconciler.decide.ownership.preparation import given_up
from reconciler.decide.servers.membership import own_groups, owned_by
from tests.support.decide.build import Scene


def test_it_follows_records_that_come_change_and_go_in_any_order() -> None:
    rng, scene, index = random.Random(1), Scene(), OwnerIndex()
    for _ in range(300):
        for group in rng.choices("abcd", k=rng.randint(0, 3)):
            server, epoch, dice = rng.choice(("n1", "n2")), rng.randint(1, 2), rng.random()
            if dice < 0.5:
                scene.own(server, epoch=epoch, group=group, releasing=dice < 0.1)
            elif dice < 0.7:
                scene.release(server, epoch=epoch, group=group)
            else:
                scene.tables[rng.choice(("ownerships", "releases"))].pop(group, None)
        plain = scene.snapshot()
        index.follow(indexed := with_memo(plain))
        for rule in (owned_by, own_groups, given_up):
            assert rule(indexed) == rule(plain)
