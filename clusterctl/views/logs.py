"""Selects the logs that belong to an object."""

from pydantic import ValidationError

from clusterctl.client.failure import UsageError
from clusterctl.client.objects import Ref
from clusterctl.views.cluster_state import ClusterState
from reconciler.decide.records.logs import LogQuery

KINDS = ("Group", "Resource", "Monitor", "Server", "Cluster")


def query_about(query: LogQuery, ref: Ref, cluster: ClusterState | None) -> LogQuery:
    if ref.kind in ("Server", "Cluster"):
        return query.model_copy(update={"agent": True})
    names = {ref.name}
    if ref.kind == "Group" and cluster is not None and cluster.specs is not None:
        names = {resource.metadata.name for resource in cluster.specs.resources_of(ref.name)}
        targets = {ref.short, *(f"resource/{name}" for name in names)}
        names |= {n for n, one in cluster.specs.monitors.items() if one.spec.target in targets}
    try:
        return LogQuery.model_validate(query.model_dump() | {"resources": sorted(names)})
    except ValidationError:
        raise UsageError(f"{ref.name!r} is not a valid object name") from None
