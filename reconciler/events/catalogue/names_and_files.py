"""Defines the events about routes, DNS names, remote mounts, spools and synchronised files."""

from reconciler.events.entry import EventType, info, warning

EVENTS: tuple[EventType, ...] = (
    warning(
        "route_not_withdrawn",
        "resource reason",
        "An address was removed, but the routing daemon did not confirm withdrawing its route.",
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
        "The Samba account of a user who was removed from the spec could not be deleted.",
        "Delete the account with `smbpasswd -x`. Otherwise the next start tries again.",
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
        "A restore replaced or removed local files whose content was never saved in the store.",
        "Copy back what you need from `directory` on this server.",
    ),
    warning(
        "config_kept",
        "resource path",
        "Files were edited on this server while the group was not running here. The edit is kept.",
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
        "A file change is not saved in the store, so it would be missing after a failover.",
        "Read the reason. `clusterctl config history` shows what the store has.",
    ),
)
