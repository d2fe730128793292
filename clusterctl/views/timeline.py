"""Lists the events that led to a decision, chronologically, each as a short sentence.

Used by `why`. The clocks of different servers are not corrected against each other.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from clusterctl.views.liveness import fence_reason
from reconciler.decide.records import EventRecord, Ownership
from reconciler.events import CATALOGUE
from specs.instances import in_plain_names, is_instance, plain_name, server_of

BEFORE_S = 60.0
"""How long before a decision to look for its causes."""
QUIET_S = 20.0
"""A gap of this length in a server's events starts a new timeline."""
MAX_STEPS = 24

_TEXTS: Mapping[str, str] = {
    "server_suspected": "{server} misses heartbeats",
    "server_silent": "no heartbeats arrive from {server} on any path",
    "server_challenged": "{server} is sent a liveness challenge through the store",
    "fence_requested": "{executor} is asked to power off {server}: {why} (attempt {attempt})",
    "fence_executed": "{server}: {outcome}: {detail}",
    "fence_confirmed": "{server} is proven off",
    "fence_failed": "{server} could not be proven off: {detail}",
    "fence_confirmed_by_person": "{who} confirmed that {server} is off",
    "server_powered_on": "{server} is powered on again",
    "server_held": "the agent of {server} may be stopped for maintenance (agent hold): {why}",
    "server_hold_ended": "the agent hold on {server} has ended: {reason}",
    "group_granted": "group {group} is given to {server} at epoch {epoch}: {reason}",
    "group_online": "group {group} is fully online",
    "group_failed": "group {group} failed on this server: {reason}",
    "group_stopped": "group {group} is fully stopped: {reason}",
    "group_released": "the owner has released the group (epoch {epoch}): {reason}",
    "group_release_requested": "{server} is asked to stop the group: {reason}",
    "group_leave_requested": "{server} is asked to leave the group running: {reason}",
    "failover_asked": "an operator is asked whether the group may fail over to {server}",
    "group_parked": "the group stays without an owner: {reason}",
    "group_judged": "{phase}",
    "group_stop_failed": "the group cannot be stopped: {reason}",
    "activation_waits": "the start of the group is delayed: {reason}",
    "instance_promoted": "{resource} is promoted",
    "instance_demoted": "{resource} is demoted",
    "demotion_failed": "{resource} could not be demoted: {reason}",
    "resource_started": "{resource} has started",
    "resource_stopped": "{resource} has stopped",
    "resource_start_failed": "{resource} failed to start: {reason}",
    "resource_stop_failed": "{resource} failed to stop: {reason}",
    "resource_drifted": "{resource} was found {found}: {reason}",
    "resource_drift_ended": "{resource} is back in its specified state",
    "resources_restarted": "resources were restarted: {reason}",
    "recovery_started": "monitor {monitor} takes recovery step {step}: {reason}",
    "monitor_suspected": "a probe of monitor {monitor} failed: {reason}",
    "monitor_faulted": "monitor {monitor} is faulty: {reason}",
    "monitor_recovered": "monitor {monitor} is healthy again",
    "monitor_parked": "monitor {monitor} has given up recovery after its final action, {action}",
    "recovery_waits": "the recovery of monitor {monitor} is delayed: {reason}",
    "operation_started": "{who} requested {kind} {target}",
    "operation_finished": "{kind} {target} is done: {result}",
    "operation_failed": "{kind} {target} failed: {result}",
    "machine_powers_off": "this server powers itself off: {reason}",
    "machine_reset": "this server resets itself: {reason}",
    "machine_reset_cancelled": "the reset or power-off of this server is cancelled",
}
_OF_SERVER = frozenset(
    ("server_suspected", "server_silent", "server_challenged", "server_powered_on")
) | frozenset(name for name in _TEXTS if name.startswith("fence_"))
_OF_INSTANCES = frozenset(
    ("instance_promoted", "instance_demoted", "demotion_failed", "resource_start_failed")
)
_HELD = frozenset(("server_held", "server_hold_ended"))
_SAME_FROM_ALL = frozenset(("server_suspected", "server_silent", "server_challenged"))


@dataclass(frozen=True, slots=True)
class Step:
    """One event of the timeline. `server` is the server that reported it."""

    at_wall: float
    server: str
    event: str
    text: str

    @classmethod
    def of(cls, event: EventRecord) -> "Step":
        shown = {key: str(value) for key, value in event.fields.items() if value is not None}
        if event.name == "fence_requested" and "why" in shown:
            shown["why"] = fence_reason(shown["why"])
        text = _TEXTS.get(event.name, event.name.replace("_", " "))
        words = text.format_map(defaultdict(lambda: "?", shown))
        if server := server_of(shown.get("group") or shown.get("resource", "")):
            words = in_plain_names(words, server)
            words = words if "resource" in shown else f"instance on {server}: {words}"
        took = event.fields.get("duration_ms")
        if isinstance(took, int | float) and took:
            words += f" ({took:.0f} ms)"
        return cls(event.at_wall, event.server, event.name, words)


def sentence_of(event: EventRecord) -> str:
    """Return the event's timeline sentence, or else the general description of the event."""
    if is_told(event) or event.name not in CATALOGUE:
        return Step.of(event).text
    return CATALOGUE[event.name].meaning


def is_told(event: EventRecord) -> bool:
    """Return whether the sentence from `sentence_of` already includes the event's fields."""
    return event.name in _TEXTS and event.name != "group_judged"


def chain_of_group(
    group: str,
    ownership: Ownership | None,
    decided_wall: float,
    troubled: bool,
    events: Sequence[EventRecord],
    before_s: float = BEFORE_S,
) -> tuple[Step, ...]:
    """Return the group's timeline, starting at the first symptom before the last decision.

    The timeline ends when the group came online. If the group is not running (`troubled`), it
    continues to the present.
    """
    if ownership is None:
        victim = None
    elif troubled:
        victim = ownership.owner or ownership.previous_owner
    else:
        victim = ownership.previous_owner
    mine = [
        event
        for event in _in_order(events)
        if _is_of_group(event, group) or (victim and _is_of_server(event, victim, _OF_SERVER))
    ]
    began = (mine[-1].at_wall if mine and troubled else decided_wall) - before_s
    found: list[EventRecord] = []
    for event in mine:
        if event.at_wall < began:
            continue
        if event.name == "group_online" and (troubled or event.at_wall < decided_wall):
            found.clear()  # what led to an earlier decision
            continue
        if event.name == "operation_finished" and not found and event.at_wall < decided_wall:
            continue  # a move is done only after its group is online
        if _is_over(found, event):
            found.clear()
        found.append(event)
        if event.name == "group_online":
            break
    return _steps(found)


def _is_over(earlier: Sequence[EventRecord], event: EventRecord) -> bool:
    """Return whether the earlier events belong to a finished restart, and so are irrelevant."""
    ends = ("resource_started", "resource_drift_ended", "monitor_recovered")
    if not earlier or earlier[-1].name not in ends:
        return False
    names = {one.name for one in earlier}
    if event.name in ("server_suspected", "server_silent", "operation_started"):
        return "group_granted" not in names
    is_planned = names <= {"resource_stopped", "resource_started"}
    return is_planned and event.name in ("resource_drifted", "monitor_suspected")


def _is_of_group(event: EventRecord, group: str) -> bool:
    fields = event.fields
    if not is_told(event):
        return False
    groups, named = fields.get("groups"), str(fields.get("group"))
    return (
        named == group
        or (event.name in _OF_INSTANCES and plain_name(named) == group)
        or fields.get("target") == f"group/{group}"
        or (isinstance(groups, list) and group in groups)
    )


def chain_of_server(server: str, events: Sequence[EventRecord]) -> tuple[Step, ...]:
    """Return the latest timeline of this server, including the groups that it lost."""
    own = [e for e in _in_order(events) if _is_of_server(e, server, _OF_SERVER | _HELD)]
    if not own:
        return ()
    began = own[-1].at_wall
    for event in reversed(own):
        if began - event.at_wall > QUIET_S:
            break  # what was before belongs to another story
        began = event.at_wall
    return _steps(
        event
        for event in _in_order(events)
        if event.at_wall >= began
        and (
            _is_of_server(event, server, _OF_SERVER | _HELD)
            or (event.name == "group_granted" and event.fields.get("previous_owner") == server)
        )
        and not is_instance(str(event.fields.get("group")))
    )


def _is_of_server(event: EventRecord, server: str, names: frozenset[str]) -> bool:
    return event.name in names and event.fields.get("server") == server


def chain_of_monitor(monitor: str, events: Sequence[EventRecord]) -> tuple[Step, ...]:
    """Return the last events of this monitor."""
    return _steps(e for e in _in_order(events) if e.fields.get("monitor") == monitor)


def _in_order(events: Iterable[EventRecord]) -> list[EventRecord]:
    return sorted(events, key=lambda event: (event.at_wall, event.id))


def _steps(events: Iterable[EventRecord]) -> tuple[Step, ...]:
    """Convert events to timeline steps, and return the last `MAX_STEPS`.

    Identical events from several servers become one step.
    """
    seen: set[tuple[str, object]] = set()
    steps: list[Step] = []
    for event in events:
        key = (event.name, event.fields.get("server"))
        if event.name == "server_powered_on":
            seen.clear()
        if event.name in _SAME_FROM_ALL and key in seen:
            continue
        seen.add(key)
        steps.append(Step.of(event))
    return tuple(steps[-MAX_STEPS:])
