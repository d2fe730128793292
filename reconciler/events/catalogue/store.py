"""Defines the events about the store (etcd) and the agents' sessions in it."""

from reconciler.events.entry import EventType, error, info, warning

_CHECK_STORE = "If this persists, check that etcd is running on a majority of the servers."

EVENTS: tuple[EventType, ...] = (
    info(
        "session_created", "incarnation boot_id", "This agent has created its session in the store."
    ),
    error(
        "session_lost",
        "reason",
        "The agent's store session has ended. Running groups with `onStoreLoss: keep` continue, "
        "but nothing new is started.",
        "Check etcd if the session is not re-created automatically.",
    ),
    warning(
        "session_renewal_failed",
        "error",
        "The store session could not be created or renewed. The agent retries.",
        _CHECK_STORE,
        retried=True,
    ),
    warning(
        "store_watch_stale",
        "reason",
        "The agent receives no updates from the store.",
        _CHECK_STORE,
        retried=True,
    ),
    warning(
        "store_read_failed", "error", "A read from the store failed.", _CHECK_STORE, retried=True
    ),
    warning(
        "store_write_failed",
        "error",
        "A write to the store failed. The agent re-evaluates and retries.",
        _CHECK_STORE,
        retried=True,
    ),
    warning(
        "store_write_unknown",
        "error",
        "The store did not confirm a write. The agent reads the store again before its next "
        "decision.",
        _CHECK_STORE,
        retried=True,
    ),
    warning(
        "status_write_failed",
        "error",
        "This server's status was not stored.",
        _CHECK_STORE,
        retried=True,
    ),
    error(
        "record_unreadable",
        "key error",
        "A record in the store could not be parsed. It is treated as unknown, not as absent.",
        "Check that all servers run compatible versions.",
    ),
    warning(
        "session_not_ended",
        "error",
        "The store session could not be closed at shutdown. It will expire.",
        "No action is needed.",
    ),
    error(
        "store_doubted",
        "reason",
        "This server does not trust the store's content, so it starts nothing. Running groups "
        "with `onStoreLoss: keep` continue, unless the server is isolated or fenced, another "
        "server has accepted a restored store, or the pair has forked.",
        "After `clusterctl backup restore`, run `clusterctl store restored`. In other cases, see "
        "the reason.",
    ),
    warning(
        "store_replaced",
        "",
        "The configured etcd endpoints now belong to a different store, so the agent restarts.",
        "If the store was restored from a backup, run `clusterctl store restored`.",
    ),
    info("store_accepted", "generation", "This server has accepted a restored store."),
    error(
        "store_not_remembered",
        "error",
        "The store's identity could not be saved on disk. Until it is saved, the agent has no "
        "session.",
        "Check the disk that holds `/var/lib/clusterctl`.",
        retried=True,
    ),
    info(
        "servers_cleared",
        "servers left",
        "These servers are proven to run no group that was started before the store was restored.",
    ),
    warning(
        "owner_forgotten",
        "group server",
        "The restored store named an owner from before the restore, so the group is placed again.",
        "No action is needed.",
    ),
    info("specs_read", "revision", "This server has loaded a new revision of the specs."),
    warning(
        "specs_read_failed", "error", "The specs could not be read.", _CHECK_STORE, retried=True
    ),
    error(
        "specs_refused",
        "error",
        "This agent cannot load the newest specs. It keeps the previous ones, if it has any.",
        "Install the version or extension that the specs need, or run `clusterctl rollback`.",
    ),
)
