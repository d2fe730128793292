"""Events: groups. A new one is one entry here."""

from reconciler.events.entry import EventType, error, info, warning

_READ_STATUS = "Run `clusterctl status`: it shows the reason and the next command."

EVENTS: tuple[EventType, ...] = (
    info(
        "group_granted",
        "group server epoch previous_owner proof reason candidates",
        "The coordinator gave the group to a server, at a new epoch.",
    ),
    info(
        "group_terms_grew",
        "group dead_man_s watchdog_s",
        "The owner may take longer deadlines; a takeover by time alone waits longer from now on.",
    ),
    info(
        "group_online",
        "group epoch duration_ms",
        "All wanted resources of the group run on its owner.",
    ),
    error(
        "failover_completed",
        "group epoch previous_owner server proof seconds summary",
        "After a fault, the group is online on another server.",
        "Repair the previous owner. `clusterctl status` shows what is still degraded.",
    ),
    info(
        "group_release_requested",
        "group server epoch reason",
        "The owner was asked to stop the group and to give it up (a move, stop or failback).",
    ),
    info(
        "group_stopped",
        "group epoch reason duration_ms",
        "Every resource of the group was seen stopped on this server.",
    ),
    error(
        "address_cut_off",
        "group reason",
        "Clients cannot reach a floating address on its server. The group moves if it can.",
        "Check the cable and the switch port. `clusterctl status` shows why a group stays.",
    ),
    info(
        "address_cut_off_ended",
        "group",
        "The network is back, or the group has left the server that was cut off.",
    ),
    warning(
        "group_owners_lost",
        "group server count",
        "Several servers were lost within a minute of starting this group. It still fails over.",
        "Unless you caused this, check the kernel logs of these servers, and stop the group if it "
        "crashes them.",
    ),
    warning(
        "group_frozen",
        "group",
        "This server and a majority do not hear each other, and the store does not confirm that "
        "the group is still here: its programs stand still, its addresses are taken off.",
        "Nothing, if `group_thawed` follows. Else repair the networks or the store.",
    ),
    info(
        "group_thawed",
        "group",
        "The store confirmed that the group is still this server's: all of it goes on as it was.",
    ),
    warning(
        "frozen_group_ended",
        "group",
        "What stood still was killed: the group belongs to another server by now, or this one was "
        "alone for too long.",
        _READ_STATUS,
    ),
    info(
        "group_released",
        "group epoch reason",
        "The owner gave up this epoch for good; another server may have the group.",
    ),
    error(
        "failover_asked",
        "group server reason question",
        "The group runs nowhere, and waits for an answer before it fails over to this server.",
        "Yes: `clusterctl start group/NAME`. No: `clusterctl stop group/NAME`.",
    ),
    warning(
        "group_parked",
        "group epoch reason",
        "Nobody owns the group now, and it will not start by itself.",
        "If nobody asked for it: `clusterctl describe group/NAME`, then `clusterctl clear` or "
        "`start`.",
    ),
    info(
        "group_stop_requested",
        "group",
        "The group has no spec any more, so its owner was asked to stop it.",
    ),
    info("group_removed", "group", "A group without a spec was given up by its owner."),
    info(
        "group_judged",
        "group phase reasons",
        "The coordinator changed its verdict on a group that is not simply running.",
        _READ_STATUS,
    ),
    error(
        "group_failed",
        "group epoch reason",
        "A resource could not be started, or died too often; the group leaves this server.",
        "Read the reason, then `clusterctl describe group/NAME`.",
    ),
    error(
        "group_stop_failed",
        "group reason",
        "A resource could not be stopped. If the group must leave, this server resets itself.",
        "Find out on the server why the resource does not stop.",
    ),
    info(
        "activation_waits",
        "group epoch reason",
        "A start was held back because this server may not start the group right now.",
        retried=True,
    ),
)
