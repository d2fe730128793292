"""Defines the events about the local server and its agent."""

from reconciler.events.entry import EventType, error, info, warning

EVENTS: tuple[EventType, ...] = (
    info("agent_started", "version pid boot", "The agent has started."),
    info("agent_stopped", "", "The agent was stopped. Its resources keep running."),
    info("extension_loaded", "type package", "The agent has loaded a type from another package."),
    error(
        "extension_failed",
        "type package error",
        "The agent failed to load a type from an extension package, and refuses specs that use it.",
        "Fix or remove the package, run `reconciler --check`, and restart the agent.",
    ),
    warning(
        "real_time_refused",
        "reason",
        "The agent could not get real-time priority, so it reacts more slowly under load.",
        "Grant the agent CAP_SYS_NICE, or use the timing profile `no-realtime`.",
    ),
    info(
        "server_held",
        "server until who why",
        "The server's agent may be stopped until the given time. Until then, the heartbeat daemon "
        "stops no resources.",
    ),
    info(
        "server_hold_ended",
        "server reason",
        "The heartbeat daemon uses its normal dead-man timeout again.",
    ),
    error(
        "system_disk_unwritable",
        "reason",
        "A system disk is full or read-only. Groups can still move off this server, and other "
        "servers are preferred for them.",
        "Free some space, or repair the disk.",
    ),
    warning(
        "other_manager_found",
        "manager",
        "Another cluster manager runs on this server. The cluster leaves alone every group with a "
        "resource that it manages.",
        "Run `clusterctl doctor`.",
    ),
    info("other_manager_ended", "manager", "The other cluster manager no longer runs here."),
    info("system_disk_writable", "", "The system disks can be written again."),
    warning(
        "certificate_expires",
        "certificate days",
        "A certificate of this server expires within 30 days. It is reported once a day.",
        "Run `clusterctl cert status` to see how to renew it.",
    ),
    info("pulse_started", "pid", "The agent has started the heartbeat daemon."),
    info(
        "pulse_replaced",
        "pid",
        "The heartbeat daemon of an older release cannot serve a pair, so a new one is started.",
    ),
    info("pulse_heard", "", "The heartbeat daemon is responding."),
    error(
        "pulse_lost",
        "",
        "The heartbeat daemon is not responding. Nothing is started on this server until it does.",
        "Read the agent's log if the daemon is not restarted automatically.",
    ),
    warning(
        "pulse_unreachable",
        "reason",
        "The agent cannot connect to the heartbeat daemon.",
        "Read the agent's log if `pulse_lost` follows.",
        retried=True,
    ),
    error(
        "pulse_hung",
        "pid killed",
        "The heartbeat daemon stalled for too long and was killed. A new one is started.",
        "Check whether the machine was overloaded or paused.",
    ),
    error(
        "pulse_refused",
        "what reason",
        "The heartbeat daemon rejected a message from the agent.",
        "Report it as a bug and attach the agent's log.",
    ),
    warning(
        "pulse_paused",
        "late_ms",
        "The heartbeat daemon, and probably the whole machine, has stalled.",
        "If this is frequent, reduce the machine's load or use longer timeouts.",
    ),
    warning(
        "pulse_warned",
        "warning",
        "The heartbeat daemon is running, but could not apply all of its settings.",
        "Read `warning` to see which setting failed.",
    ),
    error(
        "dead_man_fired",
        "outcomes",
        "The dead-man timer expired: this server was isolated for too long, or lost the store "
        "while running groups with `onStoreLoss: stop`. The heartbeat daemon has stopped the "
        "affected groups.",
        "Repair the networks or the store. The server rejoins automatically.",
    ),
    info(
        "watchdog_armed",
        "timeout_s",
        "The hardware watchdog is armed. It resets this machine if the heartbeat daemon does not "
        "feed it within the timeout.",
    ),
    info(
        "self_fencing_promised",
        "dead_man_s watchdog_s",
        "This server resets itself when it is cut off, so its groups can fail over without a BMC.",
    ),
    warning(
        "watchdog_slow",
        "asked_s shortest_s",
        "The hardware watchdog does not support the timeout in the spec. Its shortest timeout is "
        "used instead, and all servers take that into account.",
        "Set the Server's `watchdog.timeout` to `shortest_s`. `apply` shows which other timings "
        "must change.",
    ),
    error(
        "watchdog_failed",
        "error",
        "The hardware watchdog in this server's spec is not being fed: it cannot be opened, or "
        "rejects requests.",
        "Check with `wdctl` that the device exists. No other program may use it, including "
        "systemd.",
        retried=True,
    ),
    error(
        "machine_action_taken",
        "action reason",
        "This server is starting the final action of a monitor or group.",
        "Repair what failed. If `rebootLimit` is reached, run `clusterctl clear server/NAME`.",
    ),
    warning(
        "machine_action_suppressed",
        "action reason",
        "A final action on this server is due, but was suppressed.",
        "Read the reason, and repair what failed: it is not recovered automatically.",
        retried=True,
    ),
    warning(
        "power_cycle_failed",
        "error",
        "This server could not power-cycle itself through its fence device, so it resets itself "
        "instead.",
        "Run `clusterctl fence test SERVER` to check the device.",
    ),
    error(
        "machine_powers_off",
        "reason",
        "This machine is powering itself off, because it could not stop a resource whose "
        "`onStopFailure` asks for that.",
        "Its groups fail over after a fence, or after `clusterctl fence confirm`.",
    ),
    error(
        "machine_reset",
        "reason",
        "This machine is resetting itself, because it could not stop a resource that must not run "
        "here, or as the final action of a monitor.",
        "After the restart, read the preceding events.",
    ),
    warning(
        "machine_reset_cancelled",
        "reason",
        "The announced reset or power-off was cancelled, usually because a retry of the stop has "
        "succeeded.",
        "Check that the group has stopped, and find out why the stop failed.",
    ),
    error(
        "machine_reset_refused",
        "reason error",
        "This machine must reset itself, but cannot. Resources that could not be stopped may "
        "still be running.",
        "Power the machine off by hand, then run `clusterctl fence confirm SERVER`.",
    ),
    error(
        "remembered_unreadable",
        "group resource error",
        "The restarted agent cannot read the saved spec of a running resource. The resource is "
        "stopped by name, and started again if its group belongs here.",
        "This can follow a change of version or extensions. Otherwise, report it as a bug and "
        "attach the agent's log.",
    ),
    warning(
        "timeouts_not_saved",
        "error",
        "The dead-man and watchdog timeouts could not be saved. If the agent and the heartbeat "
        "daemon both restart, a slow store can then get this server reset or fenced.",
        "Free space in /run. The agent retries.",
    ),
    warning(
        "timeouts_unknown",
        "",
        "The restarted agent does not know which timeouts other servers rely on. Until it has read "
        "them from the store, a new heartbeat daemon feeds no watchdog, so this server can be "
        "reset or fenced.",
        "Check `clusterctl status` for store problems and unreadable records.",
    ),
    warning(
        "kill_list_failed",
        "error",
        "The list of processes to kill in an emergency could not be updated. The heartbeat daemon "
        "keeps the previous list.",
        "Read the error. The update is retried.",
        retried=True,
    ),
    error(
        "pulse_not_configured",
        "error",
        "The cluster key cannot be read. The heartbeat daemon keeps its previous configuration, "
        "if it has one.",
        "Restore /etc/clusterctl/cluster.key from another server and restart the agent.",
    ),
    warning(
        "facts_not_published",
        "error",
        "This server could not collect or publish its system facts, so `clusterctl doctor` cannot "
        "check it.",
        "Check that the state directory is writable and that the store has a quorum.",
        retried=True,
    ),
)
