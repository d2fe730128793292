"""Prevents a mirror from being switched to another replication engine by accident.

One engine cannot read the other's metadata, and would not serve the mirror. Called for each plan,
and by the recipes.
"""

from collections.abc import Mapping

from clusterctl.planning.changes import Proposal
from reconciler.decide.mirrors.identity import disks_of, shares_disk
from reconciler.decide.records import MirrorRecord
from specs.errors import Severity, SpecErrors, SpecProblem
from specs.spec_set import ObjectRef, SpecSet


def engine_of(name: str, specs: SpecSet, mirrors: Mapping[str, MirrorRecord]) -> str | None:
    """Return the replication engine of an existing or deleted mirror, or None if unknown."""
    if name in mirrors and mirrors[name].engine:
        return mirrors[name].engine
    # Records up to 0.2.0 do not name the engine. The ids of DRBD are in upper case there,
    # and ours in lower case. One id in 2000 has only digits.
    generation = mirrors[name].generation if name in mirrors else ""
    if generation.isupper():
        return "drbd"
    return "own" if generation.islower() else _written(name, specs)


def _written(name: str, specs: SpecSet) -> str | None:
    resource = specs.resources.get(name)
    mirror = resource.spec.mirror() if resource else None
    return mirror.engine if mirror else None


def _uses(specs: SpecSet, record: MirrorRecord) -> bool:
    """Return whether the mirror in the specs may still use a disk from its stored record."""
    resource = specs.resources[record.resource]
    disks = disks_of(resource, specs.eligible_servers(resource.spec.group))
    return record.disks is None or shares_disk(record, disks)


def check_engines(
    proposal: Proposal, mirrors: Mapping[str, MirrorRecord]
) -> tuple[SpecProblem, ...]:
    """Return a warning for each mirror, even a deleted one, that was used with another engine.

    Raise `SpecErrors` instead if the spec does not set the new engine explicitly. That can happen
    when `create` could not query the cluster.
    """
    found = []
    for name in sorted(mirrors):
        ref = ObjectRef("Resource", name)
        was, now = engine_of(name, proposal.old, mirrors), _written(name, proposal.new)
        if (
            str(ref) in proposal.texts
            and was
            and now
            and was != now
            and _uses(proposal.new, mirrors[name])
        ):
            text = (
                f"mirror {name} was built with another engine; set `engine: {was}`, or make a new "
                "mirror with another name and disk"
            )
            is_meant = "engine" in proposal.new.resources[name].spec.model_fields_set
            code = "W0319" if is_meant else "E0319"
            found.append(proposal.new.objects[ref].problem(("spec", "engine"), text, code))
    if errors := [one for one in found if one.severity is Severity.ERROR]:
        raise SpecErrors(*errors)
    return tuple(found)
