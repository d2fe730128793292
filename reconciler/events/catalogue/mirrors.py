"""Defines the events about mirrored disks."""

from reconciler.events.entry import EventType, error, info, warning

EVENTS: tuple[EventType, ...] = (
    info(
        "mirror_record_changed",
        "group resource epoch servers generation",
        "From now on, only these servers have all acknowledged data of the mirror.",
    ),
    warning(
        "mirror_forced",
        "resource group server given_up generation who why",
        "An operator forced this server to become the mirror's primary, although it lacks "
        "acknowledged data that only the servers in `given_up` had.",
        "When a server with the missing data returns, the two copies of the mirror will have "
        "diverged. Run `clusterctl mirror discard` on the side whose data you do not want.",
    ),
    info(
        "mirror_settled",
        "resource group servers generation",
        "After a restore of the store, the up-to-date servers were determined from the state of "
        "both sides.",
    ),
    info(
        "mirror_source_chosen",
        "resource group servers reason",
        "These servers hold the initial data of a new, renamed or re-created mirror.",
    ),
    warning(
        "mirror_lineage_lost",
        "resource disk",
        "This server's disk was replaced, reset to a snapshot, or changed outside the mirror. The "
        "mirror does not use it, and data on it is not overwritten.",
        "Check `clusterctl mirror status`. To allow overwriting the disk, run `clusterctl mirror "
        "discard`.",
    ),
    error(
        "mirror_tail_at_risk",
        "resource reason",
        "An asynchronous mirror was stopped before the secondary had received its last writes, "
        "and the store did not respond. The group stays here; the writes are lost only if this "
        "server fails before the store is back.",
        "Restore the connection to the store, and do not fence this server.",
    ),
    info(
        "mirror_formatted",
        "resource kind volume",
        "A file system was created with the operator's consent. `volume` names the volume if "
        "there are several.",
    ),
    info(
        "mirror_grown",
        "resource size before",
        "This server's side of the mirror was enlarged. Sizes are in bytes.",
    ),
    info(
        "mirror_device_grown",
        "resource device size",
        "The mounted device was enlarged. The size is in bytes.",
    ),
    info(
        "mirror_file_system_grown",
        "resource directory kind size",
        "The mounted file system was enlarged to fill its device. The size is in bytes.",
    ),
    warning(
        "mirror_growth_waits",
        "resource reason",
        "The disk has not reached the size in its spec yet. The resize is retried until it "
        "succeeds.",
        "Read the reason: it names the side, device or file system that cannot grow.",
    ),
    warning(
        "mirror_not_following",
        "resource reason",
        "This server cannot act as the mirror's secondary, so a failover would find no data here.",
        "Read the reason; the engine's log is `engine.log` below the run directory.",
    ),
    warning(
        "follower_failed",
        "resource reason",
        "The standby task for a resource has ended unexpectedly, and is restarted.",
        "If this recurs, report it as a bug and attach the agent's log.",
    ),
)
