"""Defines the events about routes, DNS names, remote mounts, spools and synchronised files."""

from reconciler.events.entry import EventType, info, warning

EVENTS: tuple[EventType, ...] = (
    warning(
        "route_not_withdrawn",
        "resource reason",
        "A routed address is gone from this server, but its daemon did not confirm the withdrawal.",
        "Check the routing daemon: routers may send clients here until their session with the "
        "daemon ends.",
    ),
    warning(
        "name_not_updated",
        "resource reason",
        "The DNS records of a name could not be updated.",
        "Read the reason. The update is retried while the resource runs.",
    ),
    info("name_corrected", "resource reason", "The DNS records of a name were corrected."),
    warning(
        "mount_detached",
        "resource reason",
        "A remote file system could not be unmounted cleanly, and was unmounted by force or "
        "detached.",
        "Check the files that were written last: their writes may be lost, or arrive late.",
    ),
    warning(
        "account_not_removed",
        "resource user reason",
        "Samba keeps the account of a user that the spec no longer has.",
        "Remove it with `smbpasswd -x`. The next start tries again.",
    ),
    warning(
        "spool_not_synchronous",
        "resource directory",
        "The file system of a spool refuses `chattr +S`, so a crash may lose the newest jobs.",
        "Install e2fsprogs, or mount the disk with the option `sync`.",
    ),
    info("config_published", "resource version changes", "Changed files were saved in the store."),
    info(
        "config_restored", "resource version changes", "Files were restored from a stored version."
    ),
    warning(
        "config_replaced",
        "resource directory",
        "A restore replaced or removed files whose content is in no stored version.",
        "Copy back what you need from `directory` on this server.",
    ),
    warning(
        "config_kept",
        "resource path",
        "A start kept a change that was made on this server while the group did not run here.",
        "The change is copied to all servers. `clusterctl config diff` shows it, and "
        "`clusterctl config restore` undoes it.",
    ),
    warning(
        "config_conflict",
        "resource path",
        "A restore replaced local content that is in conflict, damaged or of unknown origin.",
        "Repeat the change on the server that runs the group. `config_replaced` names the saved "
        "copy of the replaced file.",
    ),
    warning(
        "config_not_published",
        "resource reason",
        "The store lacks a change, so another server would start without it.",
        "Read the reason. `clusterctl config history` shows what the store has.",
    ),
)
