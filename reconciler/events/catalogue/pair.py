"""Defines the events about the spare vote of a pair."""

from reconciler.events.entry import EventType, error, info, warning

EVENTS: tuple[EventType, ...] = (
    info(
        "pair_armed",
        "server",
        "This server has every acknowledged write, so it can take the spare vote if the other "
        "server fails.",
    ),
    info(
        "spare_vote_yielded",
        "server why",
        "This server lets the other server take the spare vote. No group moves because of that.",
    ),
    info(
        "spare_vote_taken",
        "server why",
        "This server has started the spare member, so the store works without the other server. "
        "The pair does not survive the loss of this server until `spare_vote_retired`.",
    ),
    info(
        "spare_vote_retired",
        "server",
        "The other server is back and up to date, so the spare member was stopped.",
    ),
    warning(
        "spare_not_filled",
        "retry_s",
        "The spare member did not catch up on this server in time, so a failover may be slow or "
        "may fail. The agent tries again later.",
        "Read the log of clusterctl-spare.service, and run `clusterctl doctor`.",
    ),
    error(
        "pair_blocked",
        "server reason next_command",
        "This server has no working store, and cannot restore it by itself. Running groups "
        "with `onStoreLoss: keep` continue, but no group starts or fails over.",
        "Run `clusterctl status` on this server.",
    ),
    error(
        "pair_forked",
        "server evidence",
        "Both servers have used the spare vote, so their histories differ. All groups are stopped, "
        "and no mirror is copied.",
        "Choose the server whose data you keep, power off the other, and run `clusterctl store "
        "recover` on the first.",
    ),
    error(
        "pair_step_failed",
        "step error",
        "A step in handing over the spare vote failed, and is retried.",
        "Read the error. Usually the state directory or /run is full.",
        retried=True,
    ),
)
