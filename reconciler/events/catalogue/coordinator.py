"""Events: coordinator and operations. A new one is one entry here."""

from reconciler.events.entry import EventType, error, info, warning

EVENTS: tuple[EventType, ...] = (
    info("coordinator_taken", "server", "This server decides for the cluster from now on."),
    warning(
        "coordinator_deposed",
        "server",
        "A silent coordinator lost its place, so that another server decides.",
        "Nothing; see `fence_requested`.",
    ),
    info("operation_started", "operation kind target who", "An operation has begun."),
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
        "Read the result.",
    ),
    error(
        "effect_failed",
        "effect error",
        "Something that was to be done ended with a fault of the program.",
        "Report it with the agent's log.",
    ),
)
