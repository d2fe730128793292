"""Events: following a folder or a branch. A new one is one entry here."""

from reconciler.events.entry import EventType, info, warning

EVENTS: tuple[EventType, ...] = (
    info("sync_applied", "origin revision commit who", "The followed files were applied."),
    warning(
        "sync_stalled",
        "origin state reason",
        "The followed files cannot be read, are refused, or need a yes. The specs stay.",
        "`clusterctl sync status` says what to do.",
    ),
)
