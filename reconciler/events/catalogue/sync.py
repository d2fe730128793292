"""Defines the events about synchronising the specs with a folder or a git branch."""

from reconciler.events.entry import EventType, info, warning

EVENTS: tuple[EventType, ...] = (
    info(
        "sync_applied", "origin revision commit who", "The files of the sync source were applied."
    ),
    warning(
        "sync_stalled",
        "origin state reason",
        "The files of the sync source are unreadable, were refused, or need confirmation. The "
        "specs are unchanged.",
        "Run `clusterctl sync status` to see what to do.",
    ),
)
