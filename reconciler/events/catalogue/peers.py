"""Defines the events about heartbeats and liveness checks between servers."""

from reconciler.events.entry import EventType, error, info, warning

_READ_STATUS = "Run `clusterctl status`: it shows the reason and the next command."

EVENTS: tuple[EventType, ...] = (
    warning(
        "server_suspected",
        "server",
        "At least two heartbeats from a server were missed on every heartbeat path.",
        "If this is frequent, check the server's load or use longer timeouts.",
    ),
    error(
        "server_silent",
        "server",
        "This server has missed the configured number of heartbeats from another server, on every "
        "path.",
        _READ_STATUS,
    ),
    info("server_heard", "server", "The server's heartbeats arrive again."),
    warning(
        "heartbeat_path_lost",
        "peer path",
        "A server's heartbeats no longer arrive on one path, but still arrive on another.",
        "Check the cables and switches of that path.",
    ),
    info(
        "heartbeat_path_restored",
        "peer path",
        "A server's heartbeats arrive again on a path that had failed.",
    ),
    warning(
        "server_challenged",
        "server",
        "A server missed heartbeats, and was asked to prove through the store that it is alive.",
        "No action is needed yet: a running server answers within the challenge timeout.",
    ),
    info("challenge_answered", "nonce", "This server was asked whether it is alive, and answered."),
    warning(
        "challenge_answer_failed",
        "error",
        "This server could not write its answer to a liveness check to the store, and retries.",
        "Check etcd. If the answer is not written in time, this server may be fenced.",
        retried=True,
    ),
    error(
        "server_not_in_specs",
        "name",
        "The applied specs have no Server object with this agent's name, so the agent sends no "
        "heartbeats.",
        "Apply a Server object with the name in the agent's configuration.",
    ),
)
