"""Determines an event's subject and severity, and whether a Notifier's routes select it. Pure."""

import hashlib
import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from fnmatch import fnmatchcase
from typing import get_args
from zoneinfo import ZoneInfo

from clusterctl.notices.notice import RANK, Item
from clusterctl.views.events import concerns, instance_server
from reconciler.decide.records import EventRecord, Phase, Proof
from reconciler.events import Severity, severity_of
from specs.instances import plain_name
from specs.notifier import Day, NotifierSpec, Route

ENDS: Mapping[str, tuple[str, ...]] = {
    "group_online": ("group_*", "frozen_group_ended", "failover_asked"),
    "address_cut_off_ended": ("address_cut_off",),
    "job_succeeded": ("job_failed", "job_missed"),
    "sync_applied": ("sync_stalled",),
    "group_thawed": ("group_frozen",),
    "resource_started": ("resource_start_failed",),
    "resource_drift_ended": ("resource_drifted",),
    "resource_ready": ("resource_not_ready",),
    "database_files_on_disk": ("database_files_outside",),
    "monitor_recovered": ("monitor_faulted", "monitor_parked", "recovery_*", "failure_posted"),
    "monitor_warning_ended": ("monitor_warned",),
    "failure_cleared": ("failure_posted",),
    "server_heard": ("server_s*", "server_challenged", "fence_requested", "fence_confirmed"),
    "session_created": ("session_*", "store_watch_stale", "machine_*", "dead_man_fired"),
    "heartbeat_path_restored": ("heartbeat_path_lost",),
    "fence_test_passed": ("fence_test_failed",),
    "pulse_heard": ("pulse_lost", "pulse_hung", "pulse_unreachable"),
    "notifier_recovered": ("notifier_failed",),
    "listener_opened": ("listener_failed",),
}
"""Maps each recovery event to the problem events about the same object that it resolves."""

_KINDS = ("notifier", "listener", "monitor", "resource", "group")
_DISTINCT = (
    *("message", "phase", "step", "action", "outcome", "operation", "epoch", "revision"),
    *("script", "process", "key"),
)
"""Fields that distinguish two events with the same name and object."""
_RETRIED = ("group_failed", "resource_start_failed")
"""Events whose retries have new epochs, but are duplicates until the group was online again."""


def item_of(event: EventRecord) -> Item:
    fields = event.fields
    named = (f"{kind}/{fields[kind]}" for kind in _KINDS if fields.get(kind))
    subject = next(named, None) or fields.get("target") or f"server/{server_of(event)}"
    return Item(event, _severity(event), plain_name(str(subject)))


def server_of(event: EventRecord) -> str:
    """Return the server that the event is about."""
    return str(event.fields.get("server") or instance_server(event) or event.server)


def _severity(event: EventRecord) -> Severity:
    """Return the event's severity.

    A stuck group or a takeover gets a higher severity than usual.
    """
    if instance_server(event) and event.name in (*_RETRIED, "group_judged", "group_granted"):
        # The group gets an event of its own if it cannot run without this instance.
        is_down = event.name in _RETRIED or event.fields.get("phase") in (
            Phase.BLOCKED,
            Phase.FAILED,
        )
        return Severity.WARNING if is_down else severity_of(event.name)
    if event.name == "group_judged" and event.fields.get("phase") in (Phase.BLOCKED, Phase.FAILED):
        return Severity.ERROR
    orderly = (Proof.RELEASED, Proof.NEVER_OWNED)
    if event.name == "group_granted" and event.fields.get("proof") not in orderly:
        return Severity.WARNING
    return severity_of(event.name)


def scope_of(item: Item) -> str:
    """Return the key that identifies a problem's subject, including the server if relevant.

    For example, a monitor that is healthy on n2 may still fail on n1.
    """
    if item.event.name.startswith("fence_test_"):  # each server tests each level by itself
        return f"{item.subject}@{item.event.server}/{item.event.fields.get('level')}"
    if item.event.name.startswith("heartbeat_path_"):
        return f"{item.subject}@{item.event.fields.get('peer')}/{item.event.fields.get('path')}"
    moves = item.subject.startswith(("group/", "notifier/")) and not instance_server(item.event)
    return item.subject if moves else f"{item.subject}@{server_of(item.event)}"


def fingerprint(item: Item) -> str:
    """Return a key of the form `SCOPE NAME DIGEST`, which is the same for duplicate events."""
    is_retried = item.event.name in _RETRIED
    distinct = (name for name in _DISTINCT if not (is_retried and name == "epoch"))
    details = repr([server_of(item.event), *map(item.event.fields.get, distinct)])
    details += str(item.event.fields.get("certificate", ""))
    if item.event.name == "monitor_warned":
        # A monitor emits each warning once, so one that is suppressed here would never be sent.
        details += re.sub(r"\d+", "", str(item.event.fields.get("reason")))
    return f"{scope_of(item)} {item.event.name} {hashlib.sha256(details.encode()).hexdigest()[:8]}"


def matches(name: str, patterns: tuple[str, ...]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def is_selected(item: Item, spec: NotifierSpec, groups: Mapping[str, str]) -> bool:
    """Return whether any route selects the event. `groups` maps resources to their groups."""
    event = item.event
    resource = event.fields.get("resource") or event.fields.get("target", "")
    home = groups.get(name := str(resource).removeprefix("resource/")) or groups.get(
        plain_name(name), ""
    )
    return any(
        RANK[item.severity] >= RANK[_lowest(route)]
        and (not route.events or matches(event.name, route.events))
        and not matches(event.name, route.except_events)
        and (not route.servers or server_of(event) in route.servers)
        and (
            not route.groups
            or any(g == plain_name(home) or concerns(event, "Group", g) for g in route.groups)
        )
        and _is_on_duty(route, event.at_wall, spec.time_zone)
        for route in spec.routes
    )


def _lowest(route: Route) -> Severity:
    return Severity(route.severity or ("info" if route.events else "warning"))


def _is_on_duty(route: Route, wall: float, zone: str) -> bool:
    try:
        at = datetime.fromtimestamp(wall, UTC if zone == "UTC" else ZoneInfo(zone))
    except KeyError:
        return True  # this server lacks the zone: a notice too many is better than none
    now, (begin, end) = f"{at:%H:%M}", route.hours.split("-")
    within = begin <= now < end if begin < end else not end <= now < begin
    day = at - timedelta(days=1) if now < begin else at
    return within and (not route.days or get_args(Day)[day.weekday()] in route.days)
