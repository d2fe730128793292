"""Applies a group's `placement` rules, which select servers by label or attribute."""

from reconciler.decide.roles.instances import attributes_of
from reconciler.decide.snapshot import Snapshot


def mismatches(snapshot: Snapshot, group: str, server: str, rule: str) -> tuple[str, ...]:
    """Return a reason for each `require` or `prefer` rule of the group that the server fails."""
    rules, found = snapshot.specs.groups[group].spec.placement, snapshot.specs.servers.get(server)
    if not rules or found is None:
        return ()
    labels, attributes = found.metadata.labels, attributes_of(snapshot, server)
    reasons = (one.mismatch(labels, attributes) for one in rules if one.rule == rule)
    return tuple(filter(None, reasons))
