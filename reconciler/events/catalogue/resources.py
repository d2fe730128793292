"""Events: resources. A new one is one entry here."""

from reconciler.events.entry import EventType, error, info, warning

EVENTS: tuple[EventType, ...] = (
    warning(
        "script_failed",
        "group resource script reason",
        "A script failed whose success nothing depends on: a resident script's stop script, or "
        "one that runs on standby servers.",
        "Read the reason and the script's log in `scripts/` in the run directory.",
    ),
    info("resource_started", "group resource epoch duration_ms", "The start was successful."),
    info(
        "resource_reloaded",
        "group resource",
        "It follows its changed spec without having been stopped.",
    ),
    info(
        "resource_migrated",
        "group resource epoch server duration_ms",
        "It was copied to the other server while it ran; it goes on there.",
    ),
    warning(
        "resource_not_migrated",
        "resource server reason",
        "It could not be copied to the other server while it ran, so it is stopped and started.",
        "Read the reason. The other server needs the same program, and must be reachable.",
    ),
    info("resource_stopped", "group resource epoch duration_ms", "It was seen stopped."),
    warning(
        "resource_killed",
        "group resource reason",
        "The resource did not stop gracefully, so its processes were killed.",
        "Expect a crash recovery at its next start. If it needs more time, raise `stopTimeout`.",
    ),
    warning(
        "resource_start_failed",
        "group resource epoch reason output",
        "One try to start it failed; `activationRetries` says how many more follow.",
        "Read the reason. The output of an application is in its run directory.",
    ),
    error(
        "resource_stop_failed",
        "group resource epoch reason output",
        "One try to stop it failed; `deactivationRetries` says how many more follow.",
        "Read the reason; a resource that never stops makes its server reset itself.",
    ),
    warning(
        "resource_drifted",
        "group resource epoch found expected reason policy",
        "The resource is not as it should be: it died, or somebody changed it by hand.",
        "With policy `correct` it is restarted in place as long as `restarts` allows; with "
        "`report` it is left as it is. Find out who did it.",
    ),
    info(
        "resource_drift_ended",
        "group resource epoch found repaired duration_ms",
        "It is as it should be again: repaired here, or put right by somebody else. The duration "
        "counts from the moment when it was found.",
    ),
    info(
        "resources_stopped",
        "group resources",
        "The list of resources that an operator keeps stopped in a running group changed.",
    ),
    warning(
        "resources_restarted",
        "group resources reason",
        "These resources are restarted in place, because a monitor asked for it.",
        "Read the reason, then `clusterctl describe monitor/NAME`.",
    ),
    warning(
        "resource_upkeep_failed",
        "resource reason",
        "The periodic work for a running resource ended with a fault of the program.",
        "Report it with the agent's log. The resource itself runs on.",
    ),
    warning(
        "announcement_failed",
        "resource reason",
        "A floating address could not be announced; clients may stay with the old server.",
        "Look at the interface on its owner. It is tried again.",
        retried=True,
    ),
    warning(
        "stray_found",
        "group resource detail",
        "The resource appears to run on this server, where the cluster did not start it.",
        "Find out who started it. `clusterctl status` shows it until it has stopped.",
    ),
    warning(
        "stray_stopped",
        "group resource detail",
        "An instance that the cluster did not start was stopped in favour of the owner's.",
        "Check whether it changed any data. Use `clusterctl move` to run a group elsewhere.",
    ),
    error(
        "stray_stop_failed",
        "group resource reason",
        "A stray instance could not be stopped. The owner starts nothing of the group meanwhile.",
        "Stop it by hand, or fence this server.",
    ),
    warning(
        "stray_check_failed",
        "group resource reason",
        "This server could not check whether the resource runs here outside the cluster.",
        "Make its status check work on standby servers, too.",
    ),
    warning(
        "stray_check_skipped",
        "group servers",
        "The group starts although these servers could not tell whether it runs there.",
        "Check on each of them that nothing of the group runs.",
    ),
    warning(
        "stray_machine_ended",
        "resource domain state",
        "A domain of libvirt was ended on a server that does not own its group: it ran beside the "
        "owner's, or an unfinished move had left it paused.",
        "If it was running, find out who started it, and check the file systems of the guest.",
    ),
    warning(
        "stray_service_stopped",
        "resource unit owner",
        "The service ran here although its group runs on another server, so it was stopped.",
        "Find out who started it. If it was the boot: `systemctl disable UNIT` on this server.",
    ),
    warning(
        "resource_not_ready",
        "group resource lacks",
        "This server lacks something to start the resource, and reported it before anybody needed "
        "it. Its group prefers other servers.",
        "Install what is missing, or leave the server out of the group's `servers`.",
    ),
    info("resource_ready", "group resource", "This server lacks nothing any more to start it."),
    warning(
        "database_files_outside",
        "group resource paths",
        "A database has files that are not on a disk of its group. A failover would lose them.",
        "Move them to a disk of the group.",
    ),
    info(
        "database_files_on_disk", "group resource", "The database's files are on its disks again."
    ),
    warning(
        "database_files_unknown",
        "group resource reason",
        "The agent could not check that the files of a database are on the disks of its group.",
        "Nothing, if it is over soon: it is tried again, and the last result counts meanwhile.",
        retried=True,
    ),
    warning(
        "readiness_unknown",
        "resource reason",
        "It could not be found out whether this server could start the resource.",
        "Nothing, if it is over soon: it is tried again, and the last result counts meanwhile.",
        retried=True,
    ),
    info(
        "disk_scanning",
        "resource what percent",
        "A disk is being read to check that it is blank, before it is formatted or a mirror grows.",
    ),
    info("disk_formatted", "resource kind", "A file system was made, as consented to, once."),
    warning(
        "volume_unlocked",
        "resource device who ttl_s why",
        "A person got a shared disk whose group is stopped, for a while.",
        "Nothing, if it was you. It is locked again by itself.",
    ),
    info("volume_locked", "resource device who reason", "The person gave the disk back."),
    warning(
        "disk_holders_ended",
        "resource processes",
        "Processes outside the group still held its disk, and were ended to release it.",
        "Make them resources of the group, so that they are stopped gracefully before the disk.",
    ),
    warning(
        "disk_not_released",
        "resource reason",
        "A shared disk was unmounted here, but its reservation could not be given up.",
        "Nothing, if its next owner has it: it shuts this server out. Otherwise look at the disk.",
    ),
    error(
        "reservation_in_doubt",
        "resource reason",
        "The disk does not keep other servers out any more, or can't be asked.",
        "Read the reason. A lost reservation makes the resource fail and start again.",
    ),
)
