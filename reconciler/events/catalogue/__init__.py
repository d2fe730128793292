"""Lists all events that the agent emits, in one file per section of docs/reference/events.md."""

from collections.abc import Mapping

from reconciler.events.catalogue import (
    coordinator,
    fencing,
    groups,
    maintenance,
    mirrors,
    monitors,
    names_and_files,
    notices,
    pair,
    peers,
    resources,
    server,
    store,
    sync,
)
from reconciler.events.entry import EventType

SECTIONS: Mapping[str, tuple[EventType, ...]] = {
    "Groups": groups.EVENTS,
    "Resources": resources.EVENTS,
    "Routes, names and files": names_and_files.EVENTS,
    "Mirrored disks": mirrors.EVENTS,
    "Monitors": monitors.EVENTS,
    "Notifications, listeners and posts": notices.EVENTS,
    "Heartbeats": peers.EVENTS,
    "Fencing": fencing.EVENTS,
    "Pairs": pair.EVENTS,
    "Coordinator and operations": coordinator.EVENTS,
    "Maintenance and jobs": maintenance.EVENTS,
    "Sync from a folder or branch": sync.EVENTS,
    "Store and sessions": store.EVENTS,
    "This server": server.EVENTS,
}
