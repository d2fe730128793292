"""An upgrade restarts nothing, because new fields change no digest of an existing spec.

`released_digests.json` was written by the code of release 0.2.0, for one object of each type in its
examples. `written` has the fields that the user gave, and `saved` is what that agent kept on disk.
Never regenerate it: give a new field a default, and leave it out of the digests.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from reconciler.decide.snapshot import resource_digest
from reconciler.loops import monitor
from reconciler.loops.group_slots import _for_older_agents
from specs.diff import disturbs
from specs.group import GroupSpec
from specs.monitor import Monitor
from specs.resource import Resource
from tests.support.resources.places import REGISTRY

RELEASED = json.loads(Path(__file__).with_name("released_digests.json").read_text())


def resource(name: str, spec: dict[str, Any]) -> Resource:
    model = REGISTRY.resource_model(spec["type"]).model_validate(spec)
    return Resource.model_validate({"metadata": {"name": name}, "spec": model})


@pytest.mark.parametrize("kind", RELEASED["resources"])
def test_a_resource_is_the_same_before_and_after(kind: str) -> None:
    old = RELEASED["resources"][kind]
    written, saved = (resource(old["name"], old[form]) for form in ("written", "saved"))
    assert resource_digest(written) == resource_digest(saved) == old["digest"]
    assert getattr(written.spec, "_digest", None) == old["applied"]
    assert not disturbs(saved, written)
    assert _for_older_agents(written)["spec"].keys() <= old["saved"].keys(), "for a downgrade"


@pytest.mark.parametrize("kind", RELEASED["monitors"])
def test_a_monitor_keeps_its_counters(kind: str) -> None:
    old = RELEASED["monitors"][kind]
    spec = REGISTRY.monitor_model(kind).model_validate(old["written"])
    found = Monitor.model_validate({"metadata": {"name": "m"}, "spec": spec})
    assert monitor._digest(found) == old["digest"]


def test_a_group_keeps_the_text_that_its_digest_covers() -> None:
    for old in RELEASED["groups"]:
        spec = GroupSpec.model_validate(old["written"])
        assert spec.model_dump_json(exclude_defaults=True) == old["text"]
