"""Defines the events about resources."""

from reconciler.events.entry import EventType, error, info, warning

EVENTS: tuple[EventType, ...] = (
    warning(
        "script_failed",
        "group resource script reason",
        "A non-critical script failed: the stop script of a resident script, or a script that "
        "runs on standby servers.",
        "Read the reason and the script's log in `scripts/` in the run directory.",
    ),
    info("resource_started", "group resource epoch duration_ms", "The resource has started."),
    info(
        "resource_reloaded",
        "group resource",
        "The resource has applied its changed spec without a restart.",
    ),
    info(
        "resource_migrated",
        "group resource epoch server duration_ms",
        "The resource was live-migrated to the other server.",
    ),
    warning(
        "resource_not_migrated",
        "resource server reason",
        "The live migration failed, so the resource is stopped and started instead.",
        "Read the reason. The other server needs the same program, and must be reachable.",
    ),
    info(
        "machine_saved",
        "resource epoch duration_ms",
        "The guest's memory was saved on its disk for a quick migration.",
    ),
    warning(
        "machine_not_saved",
        "resource reason",
        "The guest could not be saved for a quick migration, so it is shut down instead.",
        "Read the reason. The disk needs as much free space as the guest has memory.",
    ),
    info("machine_resumed", "resource duration_ms", "The saved guest continues without a reboot."),
    warning(
        "machine_not_resumed",
        "resource reason",
        "The guest's saved memory could not be used. It is deleted, and the guest boots.",
        "Read the reason. For the guest this is like a power cut, so check its services.",
    ),
    info("resource_stopped", "group resource epoch duration_ms", "The resource has stopped."),
    warning(
        "resource_killed",
        "group resource reason",
        "The resource did not stop gracefully, so its processes were killed.",
        "Expect a crash recovery at its next start. If it needs more time, raise `stopTimeout`.",
    ),
    warning(
        "resource_start_failed",
        "group resource epoch reason output",
        "An attempt to start the resource failed. `activationRetries` sets the number of retries.",
        "Read the reason. The output of an application is in its run directory.",
    ),
    error(
        "resource_stop_failed",
        "group resource epoch reason output",
        "An attempt to stop the resource failed. `deactivationRetries` sets the number of retries.",
        "Read the reason. If the resource cannot be stopped, its server resets itself.",
    ),
    warning(
        "resource_drifted",
        "group resource epoch found expected reason policy",
        "The resource differs from its spec: it died, or somebody changed it by hand.",
        "Find out what changed it. With the policy `correct`, it is restarted in place as often "
        "as `restarts` allows; with `report`, it is left unchanged.",
    ),
    info(
        "resource_drift_ended",
        "group resource epoch found repaired duration_ms",
        "The resource matches its spec again, after an automatic or manual repair. The duration "
        "counts from the detection of the drift.",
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
    info(
        "instance_promoted",
        "group resource duration_ms",
        "This server's instance is now a primary.",
    ),
    info(
        "instance_demoted",
        "group resource duration_ms",
        "This server's instance is no longer a primary.",
    ),
    warning(
        "demotion_failed",
        "group resource reason",
        "The resource agent could not demote this server's instance, so the instance is stopped.",
        "Read the reason. If the instance cannot be stopped either, its server resets itself.",
    ),
    error(
        "unowned_primary_found",
        "group resource",
        "This server's instance is a primary although the server does not own the group, so it is "
        "demoted.",
        "Check whether it has accepted writes. Use `clusterctl move` to change the primary.",
    ),
    warning(
        "notification_action_failed",
        "group resource reason",
        "The resource agent's action `notify` failed. The change of roles continues.",
        "Read the reason, and check that the instance follows the primary.",
    ),
    warning(
        "replica_position_unknown",
        "group resource reason",
        "A replica cannot be asked for its position. Until it answers, it can block a failover.",
        "Read the reason, and check the resource's parameters.",
    ),
    warning(
        "instance_not_answering",
        "group servers",
        "These servers did not answer during a change of roles. It continues without them, and "
        "their instances are restarted, unless one is the group's only primary.",
        "Run `clusterctl describe server/NAME` for each of them.",
    ),
    warning(
        "resource_upkeep_failed",
        "resource reason",
        "The periodic task of a running resource stopped because of an internal error.",
        "Report it as a bug and attach the agent's log. The resource keeps running.",
    ),
    warning(
        "announcement_failed",
        "resource reason",
        "A floating address could not be announced; clients may stay with the old server.",
        "Check the interface on the group's owner. The announcement is retried.",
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
        "An instance that the cluster did not start was stopped so that only the instance on the "
        "group's owner runs.",
        "Check whether it changed any data. Use `clusterctl move` to run a group elsewhere.",
    ),
    error(
        "stray_stop_failed",
        "group resource reason",
        "A stray instance could not be stopped. Until it stops, the group cannot start.",
        "Stop it by hand, or fence this server.",
    ),
    warning(
        "stray_check_failed",
        "group resource reason",
        "This server could not check whether the resource runs here outside the cluster.",
        "Make the resource's status check work on standby servers, too.",
    ),
    warning(
        "stray_check_skipped",
        "group servers",
        "The group is starting although these servers could not be checked for stray instances.",
        "Check that no resource of the group runs on any of them.",
    ),
    warning(
        "stray_machine_ended",
        "resource domain state",
        "A libvirt domain was stopped on a server that does not own its group: it was a second "
        "instance, or an unfinished move had left it paused.",
        "If it was running, find out who started it, and check the file systems of the guest.",
    ),
    warning(
        "stray_service_stopped",
        "resource unit owner",
        "The service ran here although its group runs on another server, so it was stopped.",
        "Find out who started it. If it starts at boot, run `systemctl disable UNIT` on this "
        "server.",
    ),
    warning(
        "resource_not_ready",
        "group resource lacks",
        "A prerequisite of the resource is missing on this server, so its group prefers other "
        "servers.",
        "Install what is missing, or leave the server out of the group's `servers`.",
    ),
    info(
        "resource_ready", "group resource", "This server now has all prerequisites of the resource."
    ),
    warning(
        "database_files_outside",
        "group resource paths",
        "A database has files that are not on a disk of its group. A failover would lose them.",
        "Move the files to a disk of the group.",
    ),
    info(
        "database_files_on_disk",
        "group resource",
        "All database files are on the group's disks again.",
    ),
    warning(
        "database_files_unknown",
        "group resource reason",
        "The agent could not check that the files of a database are on the disks of its group.",
        "No action is needed unless this persists. The check is retried, and the last result "
        "applies meanwhile.",
        retried=True,
    ),
    warning(
        "readiness_unknown",
        "resource reason",
        "The agent could not check whether this server can start the resource.",
        "No action is needed unless this persists. The check is retried, and the last result "
        "applies meanwhile.",
        retried=True,
    ),
    info(
        "disk_scanning",
        "resource what percent",
        "A disk is being read to check that it is blank, before it is formatted or a mirror grows.",
    ),
    info(
        "disk_formatted", "resource kind", "A file system was created with the operator's consent."
    ),
    warning(
        "volume_unlocked",
        "resource device who ttl_s why",
        "An operator has temporarily unlocked a shared disk whose group is stopped.",
        "No action is needed if you unlocked it. It is locked again automatically.",
    ),
    info("volume_locked", "resource device who reason", "The shared disk is locked again."),
    warning(
        "disk_holders_ended",
        "resource processes",
        "Processes outside the group were still using its disk, and were terminated.",
        "Make them resources of the group, so that they are stopped gracefully before the disk.",
    ),
    warning(
        "disk_not_released",
        "resource reason",
        "A shared disk was unmounted here, but its reservation could not be released.",
        "Check the disk, unless its next owner has already taken over the reservation.",
    ),
    error(
        "reservation_in_doubt",
        "resource reason",
        "The disk's reservation no longer excludes other servers, or cannot be read.",
        "Read the reason. A lost reservation makes the resource fail and start again.",
    ),
)
