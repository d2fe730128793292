"""Events: notices, listeners, and what is posted from outside. A new one is one entry here."""

from reconciler.events.entry import EventType, error, info, warning

_POSTED = "message who monitor target server"
_ASK_THEM = "Look at the system that posted it."

EVENTS: tuple[EventType, ...] = (
    info("message_posted", _POSTED, "Somebody outside posted a message."),
    warning("warning_posted", _POSTED, "Somebody outside posted a warning.", _ASK_THEM),
    error("failure_posted", _POSTED, "Somebody outside posted a failure.", _ASK_THEM),
    info("failure_cleared", _POSTED, "A posted failure was taken back."),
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
        "A notice could not be sent. It is kept, and the servers try it in turn.",
        "Run `clusterctl notify test`: it shows what each server is told.",
    ),
    info("notifier_recovered", "notifier", "Notices are sent again."),
    warning(
        "recipient_refused",
        "notifier reason",
        "The mail server took a notice for some of its recipients only.",
        "Correct the address in the Notifier.",
        retried=True,
    ),
    info(
        "notify_requested",
        "notifiers servers action revision who",
        "Somebody asked servers to test notifiers, or to switch a lamp off.",
    ),
    info("notify_answered", "request notifier ok detail duration_ms", "The result on this server."),
    error(
        "listener_failed",
        "listener reason",
        "This server cannot open the port of a Listener; it keeps trying.",
        "Free the port, or correct the certificate. Load balancers get no answer until then.",
    ),
    info("listener_opened", "listener url", "This server answers on the port of a Listener."),
    warning(
        "sidecar_ended",
        "process reason",
        "The process for HTTP or for notices ended or hung; the agent starts it again.",
        "If this repeats, look for its error in the agent's log.",
        retried=True,
    ),
)
