"""Setup that `test_rules.py` shares with other tests."""

from reconciler.decide.records.maintenance import CLUSTER, Pause, pause_name
from tests.support.decide.build import WALL, Scene


def paused(scene: Scene, target: str = CLUSTER) -> Scene:
    pause = Pause(target=target, for_s=600, until_wall=WALL + 600, confirmed=("n1",), who="ann")
    return scene.put("pauses", pause_name(target), pause)
