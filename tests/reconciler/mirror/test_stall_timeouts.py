"""A mirror waits for a stalled side, also beside an engine that was started with the old time."""

from dataclasses import MISSING, fields
from types import SimpleNamespace
from typing import Any

import pytest

from reconciler.mirror.settings import Settings
from reconciler.resources._mirrored import Side, plan_of
from reconciler.resources.mirror_disk import MirrorDisk


@pytest.mark.parametrize(("written", "timeout_s"), [({}, 32.0), ({"peerTimeout": "1s"}, 1.0)])
def test_only_the_default_timeout_grows(written: dict[str, str], timeout_s: float) -> None:
    given = {"group": "db", "file": "/srv/data.img", "size": "64MiB", "mountPoint": "/srv/data"}
    spec = MirrorDisk.model_validate({**given, **written})
    servers = {"n1": {"private": "10.0.0.1"}, "n2": {"private": "10.0.0.2"}}
    place: Any = SimpleNamespace(server="n1", servers=lambda: servers, stall_tolerance=lambda: 30.0)
    side = Side("n1", "n2", "data", "metadata", ("n2",))
    assert plan_of(spec, place, "data", 1, side).timeout_s == timeout_s


def test_a_long_timeout_does_not_slow_the_signs_of_life() -> None:
    needed: dict[str, Any] = {one.name: "" for one in fields(Settings) if one.default is MISSING}
    assert Settings(**needed, timeout_s=32.0).ping_s == Settings(**needed).ping_s == 0.5
