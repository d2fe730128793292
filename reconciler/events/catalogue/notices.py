"""Defines the events about notifications, listeners, and messages from external systems."""

from reconciler.events.entry import EventType, error, info, warning

_POSTED = "message who monitor target server"
_CHECK_SENDER = "Check the external system that sent the message."

EVENTS: tuple[EventType, ...] = (
    info("message_posted", _POSTED, "An external system posted a message."),
    warning("warning_posted", _POSTED, "An external system posted a warning.", _CHECK_SENDER),
    error("failure_posted", _POSTED, "An external system posted a failure.", _CHECK_SENDER),
    info("failure_cleared", _POSTED, "A failure that an external system had reported was cleared."),
    warning(
        "post_refused",
        "listener client",
        "A client tried to post an event without the right token.",
        "Give the client the token, or find out who it is.",
        retried=True,
    ),
    error(
        "notifier_failed",
        "notifier reason",
        "A notification could not be sent. It stays queued, and the servers retry it in turn.",
        "Run `clusterctl notify test` to see the response that each server gets.",
    ),
    info("notifier_recovered", "notifier", "Notifications are being sent again."),
    warning(
        "recipient_refused",
        "notifier reason",
        "The mail server accepted a notification for only some of its recipients.",
        "Correct the address in the Notifier.",
        retried=True,
    ),
    info(
        "notify_requested",
        "notifiers servers action revision who",
        "An operator asked servers to test notifiers, or to turn off a warning light.",
    ),
    info(
        "notify_answered",
        "request notifier ok detail duration_ms",
        "This server has finished a notifier test or turned off a warning light.",
    ),
    error(
        "listener_failed",
        "listener reason",
        "This server cannot open the port of a Listener; it keeps trying.",
        "Free the port, or correct the certificate. Load balancers get no answer until then.",
    ),
    info("listener_opened", "listener url", "This server is listening on the port of a Listener."),
    warning(
        "sidecar_ended",
        "process reason",
        "The HTTP or notification process exited or hung. The agent restarts it.",
        "If this repeats, look for its error in the agent's log.",
        retried=True,
    ),
)
