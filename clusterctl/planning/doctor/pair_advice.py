"""Finds what keeps a server of a pair from being fenced after it has lost its power."""

from clusterctl.planning.rules.fence_rules import devices_of
from clusterctl.views.stored import StoredRecords
from reconciler.decide.actions import Advice
from reconciler.decide.fencing.drills import levels_proven
from specs.catalogue import TypeCatalogue
from specs.spec_set import SpecSet


def after_a_power_cut(
    specs: SpecSet, records: StoredRecords, types: TypeCatalogue, name: str
) -> Advice | None:
    """Explain why the other server would wait for an operator; None if it would not."""
    devices = enumerate(devices_of(specs, types, name))
    powered = [number for number, one in devices if one is None or not one.dies_with_the_server]
    drilled = levels_proven(
        specs.servers[name], records.drills.get(name), records.identities.get(name)
    )
    if set(powered) & set(drilled):
        return None
    waits = "failovers and writes to mirrors" if has_mirrors(specs) else "failovers"
    text = f"if {name} loses its power, {waits} wait for `clusterctl fence confirm {name}`"
    if powered:
        text += f": fence level {powered[0]} has its own power, but has not passed a drill"
        return Advice(text, f"clusterctl fence drill {name} --level {powered[0]}")
    text += (
        ", because its BMC loses power too; add a fence device with its own power (a PDU), a "
        "poison pill, or a witness"
    )
    return Advice(text, "clusterctl explain server.fencing")


def has_mirrors(specs: SpecSet) -> bool:
    return any(resource.spec.mirror() for resource in specs.resources.values())
