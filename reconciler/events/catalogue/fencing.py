"""Events: fencing. A new one is one entry here."""

from reconciler.events.entry import EventType, error, info, warning

EVENTS: tuple[EventType, ...] = (
    warning(
        "fence_requested",
        "server executor level attempt why",
        "A server is to be powered off; the slot for one fence at a time is taken.",
        "Nothing; look whether `fence_confirmed` follows.",
    ),
    info(
        "fence_executed",
        "server outcome detail duration_ms",
        "The executor's own result, before it is stored.",
    ),
    warning(
        "fence_confirmed",
        "server executor outcome detail attempt duration_ms",
        "The server is proven off; its groups may move.",
        "Find out why it had to be fenced.",
    ),
    error(
        "fence_failed",
        "server executor outcome detail attempt duration_ms",
        "The power-off is not proven; nothing is taken over. It is tried again, by other "
        "servers and levels first.",
        "Read the detail. If the server is surely off: `clusterctl fence confirm SERVER`.",
    ),
    warning(
        "fence_abandoned",
        "server executor attempt",
        "The executor of a fence did not report a result in time; another attempt follows.",
        "Nothing, if the executor died, too.",
    ),
    warning(
        "fence_confirmed_by_person",
        "server who",
        "A person confirmed that the server is off; its groups may move.",
        "Nothing, if it was you.",
    ),
    warning(
        "fence_prepare_failed",
        "server error",
        "The session to the fence device could not be opened early; only time is lost.",
        "Read the error; `clusterctl fence test SERVER` shows whether the device works.",
        retried=True,
    ),
    info(
        "fence_called_off",
        "server reason",
        "The server is well again, or nobody asks for its fence any more; nothing was sent.",
    ),
    info(
        "fence_drill_begun",
        "server who",
        "A drained server is switched off and on again, to see whether its fencing works.",
    ),
    info(
        "fence_drill_passed",
        "server detail",
        "Its fence device switched the server off, proved it, and the server is back.",
    ),
    error(
        "fence_drill_failed",
        "server step detail",
        "The chain of a fence does not work for this server; `step` tells where it broke.",
        "Mend what the detail names, then `clusterctl fence drill SERVER` again.",
    ),
    info(
        "fence_device_known",
        "server level device",
        "The fence device is known to belong to this server: it reports the machine's GUID, and "
        "reported power on while the machine ran. So its report of *off* is a proof even before "
        "any command.",
    ),
    warning(
        "fence_device_unknown",
        "server level device",
        "The fence device is no longer known to belong to this server: it reports another GUID or "
        "none, or reported power off while the server ran.",
        "Look at clusterctl fence status, and at the device's address in the Server.",
    ),
    info("fence_test_passed", "server level detail", "The fence device answers as it should."),
    error(
        "fence_test_failed",
        "server level detail",
        "The fence device could not be used from this server: a fence would fail now.",
        "Read the detail and repair it before the device is needed.",
    ),
    info(
        "store_leader_moved",
        "to",
        "The store's lead was handed to a server without groups: no owner's crash costs an "
        "election.",
    ),
    info(
        "store_leader_replaced",
        "server to",
        "Only from agents of 0.2.0: a silent store leader was replaced by an early election.",
    ),
    info(
        "store_election_not_early",
        "server error",
        "Only from agents of 0.2.0: an early election of the store's leader was not possible.",
    ),
    warning(
        "store_leader_kept",
        "to error",
        "The store's lead could not be handed over; a crash of its server costs an election.",
        "Look at `clusterctl status`: does every member of the store answer? Newer etcd denies it "
        "to agents, once; there `clusterctl-enrolment` hands the lead over within a minute.",
    ),
    info(
        "server_powered_on",
        "server",
        "A fenced server is switched on again, once (`afterFence: on`).",
    ),
    warning(
        "server_power_on_failed",
        "server level error",
        "The fence device did not switch the fenced server on; it is tried again a few times.",
        "Look at `clusterctl fence test`.",
    ),
    warning(
        "server_stays_off",
        "server tries",
        "A fenced server could not be switched on again (`afterFence: on`); it is not tried any "
        "more.",
        "Look at `clusterctl fence test`, then `clusterctl fence on SERVER`, or switch it on by "
        "hand.",
    ),
)
