"""Defines the events about fencing."""

from reconciler.events.entry import EventType, error, info, warning

EVENTS: tuple[EventType, ...] = (
    warning(
        "fence_requested",
        "server executor level attempt why",
        "A server is about to be powered off. Only one fence runs at a time.",
        "No action is needed. Check that `fence_confirmed` follows.",
    ),
    info(
        "fence_executed",
        "server outcome detail duration_ms",
        "The server that carries out the fence has finished a fence attempt. The result is not "
        "stored yet.",
    ),
    warning(
        "fence_confirmed",
        "server executor outcome detail attempt duration_ms",
        "The server is confirmed to be powered off, so its groups may fail over.",
        "Find out why the server had to be fenced.",
    ),
    error(
        "fence_failed",
        "server executor outcome detail attempt duration_ms",
        "The power-off was not confirmed, so no group fails over. The fence is retried, first "
        "from other servers and with other levels.",
        "Read `detail`. If you are certain that the server is off, run `clusterctl fence confirm "
        "SERVER`.",
    ),
    warning(
        "fence_abandoned",
        "server executor attempt",
        "The server that carries out the fence did not report a result in time. Another attempt "
        "follows.",
        "No action is needed if the server that carried out the fence has also failed.",
    ),
    warning(
        "fence_confirmed_by_person",
        "server who",
        "An operator confirmed that the server is off; its groups may move.",
        "No action is needed if the confirmation was yours.",
    ),
    warning(
        "fence_prepare_failed",
        "server error",
        "The session to the fence device could not be opened in advance, so a fence may take "
        "longer.",
        "Read the error, and run `clusterctl fence test SERVER` to check the device.",
        retried=True,
    ),
    info(
        "fence_called_off",
        "server reason",
        "The fence was cancelled before any command was sent, because the server is healthy again "
        "or the request was withdrawn.",
    ),
    info(
        "fence_drill_begun",
        "server who",
        "A drained server is being powered off and on again to test its fencing.",
    ),
    info(
        "fence_drill_passed",
        "server detail",
        "The fence device powered the server off and confirmed it, and the server has rejoined.",
    ),
    error(
        "fence_drill_failed",
        "server step detail",
        "Fencing does not work for this server. `step` names the step that failed.",
        "Fix the problem in `detail`, then run `clusterctl fence drill SERVER` again.",
    ),
    info(
        "fence_device_known",
        "server level device",
        "The fence device is verified to belong to this server: it reports the machine's GUID, "
        "and reported power on while the machine was running. If it reports power off, that now "
        "counts as proof even if no command was sent.",
    ),
    warning(
        "fence_device_unknown",
        "server level device",
        "The fence device is no longer known to belong to this server: it reports another GUID or "
        "none, or reported power off while the server ran.",
        "Run `clusterctl fence status`, and check the device's address in the Server spec.",
    ),
    info("fence_test_passed", "server level detail", "The fence device responds correctly."),
    error(
        "fence_test_failed",
        "server level detail",
        "The fence device could not be used from this server: a fence would fail now.",
        "Read `detail`, and fix the problem before the device is needed.",
    ),
    info(
        "store_leader_moved",
        "to",
        "The store's leadership was transferred to a server without groups, so that the crash of "
        "a group's owner does not force a leader election.",
    ),
    info(
        "store_leader_replaced",
        "server to",
        "An unresponsive store leader was replaced by an early election. Only agents of version "
        "0.2.0 emit this.",
    ),
    info(
        "store_election_not_early",
        "server error",
        "An early election of the store's leader was not possible. Only agents of version 0.2.0 "
        "emit this.",
    ),
    warning(
        "store_leader_kept",
        "to error",
        "The store's leadership could not be transferred, so a crash of the leader's server needs "
        "an election.",
        "Check in `clusterctl status` that every member of the store responds. Newer etcd "
        "versions deny the transfer to agents; `clusterctl-enrolment` then transfers the "
        "leadership within a minute.",
    ),
    info(
        "server_powered_on",
        "server",
        "A fenced server is being powered on again, once (`afterFence: on`).",
    ),
    warning(
        "server_power_on_failed",
        "server level error",
        "The fence device did not power the fenced server on. The command is retried a few times.",
        "Run `clusterctl fence test` to check the device.",
    ),
    warning(
        "server_stays_off",
        "server tries",
        "A fenced server could not be powered on again (`afterFence: on`). There are no more "
        "retries.",
        "Run `clusterctl fence test` and then `clusterctl fence on SERVER`, or power it on by "
        "hand.",
    ),
)
