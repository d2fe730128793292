"""Setup that `test_store_leader.py` shares with other tests."""

from dataclasses import replace

from reconciler.decide.snapshot import Snapshot, StoreMember
from tests.support.decide.build import Scene


def led_by(scene: Scene, leader: str, *, silent: str | None = None) -> Snapshot:
    """The scene one minute later, with fresh answers of every member but the silent one."""
    snapshot = scene.snapshot()
    now = snapshot.now + 60
    members = tuple(
        StoreMember(name, None if name == silent else now, name == leader)
        for name in ("n1", "n2", "n3")
    )
    own = snapshot.own_session
    kept = replace(own, valid_until=now + 9) if own else None
    return replace(snapshot, now=now, store_members=members, own_session=kept)
