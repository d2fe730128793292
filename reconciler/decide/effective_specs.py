"""Derives the effective specs, which decisions use, from those that a user applied."""

from reconciler.decide.mirrors.hybrid import with_standby_sides
from reconciler.decide.snapshot import Specs
from specs.spec_set import SpecSet


def specs_of(found: SpecSet, revision: int) -> Specs | None:
    """Return the given specs together with the groups that are derived from them.

    Return None if the given specs contain no Cluster object.
    """
    if found.cluster is None:
        return None
    return with_standby_sides(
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
