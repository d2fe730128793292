"""Finds the mirrored disks of the specs, and returns their views."""

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.views.cluster_state import ClusterState
from clusterctl.views.mirror import MirrorView, mirror_view
from clusterctl.views.stored import StoredRecords
from specs.errors import nearest
from specs.spec_set import SpecSet

KINDS = ("Server", "ServerGroup", "Group", "Resource")


def sides_of(specs: SpecSet, name: str) -> dict[str, str]:
    """Map each server of a mirror to the name of its side in the mirror's record.

    The result is empty if the resource is not a mirror.
    """
    resource = specs.resources[name].spec
    if resource.group not in specs.groups:
        return {}
    listed = specs.groups[resource.group].spec.server_groups or ()
    found = {}
    for server in specs.eligible_servers(resource.group):
        within = [
            group
            for group in listed
            if group in specs.server_groups and server in specs.server_groups[group].spec.servers
        ]
        side = resource.side_of(server, within)
        if side is not None:
            found[server] = side
    return found


def mirrors_of(cluster: ClusterState) -> list[MirrorView]:
    """Return all mirrors, sorted by name."""
    return mirrors_in(cluster.specs, cluster.records) if cluster.specs is not None else []


def mirrors_in(specs: SpecSet, records: StoredRecords) -> list[MirrorView]:
    """Build the views of all mirrored disks from the given specs and runtime records."""
    found = []
    for name in sorted(specs.resources):
        sides = sides_of(specs, name)
        if sides:
            group = specs.resources[name].spec.group
            found.append(mirror_view(name, group, sides, records))
    return found


def view_of(cluster: ClusterState, name: str) -> MirrorView:
    """Return the view of a mirror.

    If it does not exist, raise `Failure` (2) suggesting a similar name.
    """
    views = mirrors_of(cluster)
    for view in views:
        if view.name == name:
            return view
    known = cluster.specs is not None and name in cluster.specs.resources
    text = f"resource/{name} is not a mirrored disk" if known else f"there is no resource/{name}"
    hint = nearest(name, [view.name for view in views])
    raise Failure(text + hint, ExitCode.USAGE, "clusterctl mirror status")
