"""Derives the specs that decisions use from the specs that the user applied."""

from reconciler.decide.mirrors.hybrid import with_standby_sides
from reconciler.decide.roles.derived import with_instances
from reconciler.decide.snapshot import Specs
from specs.spec_set import SpecSet


def specs_of(found: SpecSet, revision: int) -> Specs | None:
    """Return the applied specs with their derived groups; None without a Cluster."""
    if found.cluster is None:
        return None
    sides = with_standby_sides(
        Specs(
            revision=revision,
            cluster=found.cluster,
            servers=dict(found.servers),
            server_groups=dict(found.server_groups),
            groups=dict(found.groups),
            resources=dict(found.resources),
            monitors=dict(found.monitors),
            notifiers=dict(found.notifiers),
            listeners=dict(found.listeners),
        )
    )
    return with_instances(sides)
