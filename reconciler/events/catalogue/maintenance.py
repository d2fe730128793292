"""Events: maintenance and jobs. A new one is one entry here."""

from reconciler.events.entry import EventType, error, info, warning

EVENTS: tuple[EventType, ...] = (
    info(
        "pause_began",
        "target until who why",
        "The cluster takes no action of its own on the target until then.",
    ),
    info("pause_ended", "target who", "Somebody ended a pause."),
    warning(
        "pause_expired",
        "target who",
        "The time of a pause is over, and the cluster acts again.",
        "If the work goes on: `clusterctl pause`.",
    ),
    info(
        "drain_ended",
        "server groups",
        "A drained server takes groups again. The named ones go back to it.",
    ),
    warning(
        "way_back_given_up",
        "group server reason",
        "A group could not go back to its server within an hour, and stays where it is.",
        "Mend the reason, then `clusterctl move`.",
    ),
    info(
        "procedure_advanced",
        "kind step server who",
        "An update, a reboot or a shutdown takes its next step.",
    ),
    error(
        "procedure_halted",
        "kind server reason",
        "An update, a reboot or a shutdown does not go on.",
        "Mend the reason; `clusterctl status` names the next command.",
    ),
    info("procedure_ended", "kind result", "An update, a reboot or a shutdown is over."),
    info("server_shuts_down", "reboot who", "This server shuts down, as an operator asked."),
    info("job_started", "group resource tick", "A job runs for this tick of its schedule."),
    info("job_succeeded", "group resource duration_ms", "A run of a job ended well."),
    warning(
        "job_failed",
        "group resource reason output",
        "A run of a job failed or was interrupted. It is not repeated before the next tick.",
        "Read its output: `clusterctl describe`.",
    ),
    warning(
        "job_missed",
        "group resource ticks",
        "Ticks of a job were skipped: it was stopped, paused, or still busy with an earlier run.",
        "If they should be made up for, raise `catchUp`.",
    ),
)
