"""Defines the events about the coordinator and about operations."""

from reconciler.events.entry import EventType, error, info, warning

EVENTS: tuple[EventType, ...] = (
    info("coordinator_taken", "server", "This server is now the coordinator of the cluster."),
    warning(
        "coordinator_deposed",
        "server",
        "The coordinator stopped responding and was removed, so that another server can take over.",
        "No action is needed. Check whether `fence_requested` follows.",
    ),
    info("operation_started", "operation kind target who", "An operation has started."),
    info(
        "operation_waits",
        "operation kind target reason who",
        "An operation waits until a monitor's recovery has ended.",
    ),
    info("operation_finished", "operation kind target result who", "An operation succeeded."),
    warning(
        "operation_failed",
        "operation kind target result who",
        "An operation was refused, or failed.",
        "Read `result` for the cause.",
    ),
    error(
        "effect_failed",
        "effect error",
        "An action failed because of an internal error.",
        "Report it as a bug and attach the agent's log.",
    ),
)
