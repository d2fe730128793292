"""Determines the console URLs to which a browser may safely be sent with login credentials."""

from clusterctl.views.cluster_state import ClusterState
from specs.listener import ListenerSpec


def consoles_of(cluster: ClusterState, name: str, spec: ListenerSpec) -> dict[str, str]:
    """Return a Listener's URL on each server that has opened its port, even if the server is down.

    The URLs are built from the specs. Those in status records are not trusted, because any agent
    can write them.
    """
    found = {}
    for server, one in sorted(cluster.specs.servers.items()) if cluster.specs else ():
        status = cluster.records.listener_status.get((server, name))
        address = one.spec.addresses.get(spec.network or "")
        is_open = status is not None and status.url and not status.read_only
        if address and is_open and (server in spec.urls or not spec.urls):
            found[server] = spec.url_of(server, address)
    return found
