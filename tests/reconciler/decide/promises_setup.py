"""Setup that `test_promises.py` shares with other tests."""

from typing import Any

from reconciler.decide.records import Promise, Proof
from reconciler.decide.servers.promises import FEATURE, servers_digest
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.resources.mirror_disk import MirrorDisk
from specs.document import Metadata
from specs.resource import Resource
from tests.reconciler.decide.expiry_setup import WAIT, D, W
from tests.support.decide.build import Scene, boot

MIRROR = {"group": "web", "file": "/data.img", "size": "1GiB", "mountPoint": "/srv"}


def with_mirror(made: Scene, mode: str = "sync") -> Scene:
    spec = MirrorDisk.model_validate({**MIRROR, "mode": mode})
    made.resources["data"] = Resource(metadata=Metadata(name="data"), spec=spec)
    return made.copies("n2", "n3")


def promised(made: Scene, **changed: Any) -> Scene:
    terms = {"server": "n2", "boot_id": boot("n2"), "dead_man_s": D, "watchdog_s": W}
    terms |= {"servers": servers_digest(made.snapshot()), "hardware": True}
    return made.put("promises", "n2", Promise.model_validate(terms | changed))


def lost(sessionless_s: float = WAIT + 0.1, unheard_s: float = D + WAIT + 0.1) -> Scene:
    """An ordinary group with a mirror, whose owner n2 nobody can fence."""
    made = promised(with_mirror(Scene().server("n2", levels=0)).own("n2", epoch=4))
    made.no_session("n2").at(sessionless_s).silence("n2", since=unheard_s).challenge("n2")
    made.pulse["unheard_since"] = {"n2": made.now - unheard_s}
    return made


def proof(made: Scene) -> Proof | None:
    return proof_of_stop(made.snapshot(), made.tables["ownerships"]["web"].record)


def owner(*, hardware: bool | None = True, **pulse: Any) -> Scene:
    made = with_mirror(Scene(me="n2")).own("n2")
    made.session("n2", dead_man_s=D, watchdog_s=W, features=(FEATURE,))
    made.pulse.update({"dead_man_s": D, "watchdog_s": W, "self_fencing": True} | pulse)
    made.hardware_watchdog = hardware
    return made
