"""An agent that is not the coordinator marks the servers of a paused group, if it may write."""

from dataclasses import replace

from reconciler.decide.records.maintenance import Pause
from reconciler.decide.snapshot import KnownStore
from tests.reconciler.decide.roles_setup import SERVERS, primary_on
from tests.support.decide.build import KEYS, Scene


def paused() -> Scene:
    scene = primary_on("n1", me="n2").lead("n1")
    pause = Pause(target="cluster", for_s=600, until_wall=scene.wall + 600)
    return scene.put("pauses", "cluster", pause)


def marked(scene: Scene) -> list[str]:
    written = {write.key for write in scene.decide().own_writes}
    return [name for name in SERVERS if KEYS.attributes(name) in written]


def test_it_marks_every_server_but_the_owner() -> None:
    assert marked(paused()) == ["n2", "n3"]


def test_it_marks_nobody_once_its_lease_has_expired() -> None:
    scene = paused()
    scene.own_session = replace(scene.own_session, valid_until=scene.now)
    assert marked(scene) == []


def test_it_marks_nobody_in_a_store_that_it_does_not_trust() -> None:
    scene = paused()
    scene.store_id, scene.known_store = "restored", KnownStore("first", 0, 1, {})
    assert marked(scene) == []
