"""Delays an incident's first events, so that one notification also reports its outcome."""

from collections.abc import Sequence

from clusterctl.notices.delivery import Waiting
from clusterctl.notices.routing import server_of
from reconciler.events import Severity
from specs.notifier import NotifierSpec

MAX_HOLD_S = 30.0
LEAVING = "group_release_requested"
"""Queued even if no route selects it: it shows that a group that is cut off moves."""
_SILENCE = ("server_suspected", "server_silent", "server_challenged")
_EXPECTED_ERRORS = ("server_silent", "group_failed", "resource_start_failed", "failover_completed")
"""Any other error means that the cluster may not recover by itself, and is sent at once."""


def ready_at(queue: Sequence[Waiting], spec: NotifierSpec) -> float:
    """Return the time at which to send the queued events, on the clock of `Waiting.seen_at`."""
    first = queue[0].seen_at
    is_for_machines = spec.lamp or spec.snmp or spec.syslog or any(r.events for r in spec.routes)
    if is_for_machines or not spec.group_wait:
        return first + spec.group_wait
    pending: set[str] = set()
    leaving: set[str] = set()
    ready, until, has_error = first, first + MAX_HOLD_S, False
    for one in queue:
        if one.seen_at > until or (not pending and one.seen_at > ready + spec.group_wait):
            break
        was_pending, event = bool(pending), one.item.event
        is_error = one.selected and one.item.severity is Severity.ERROR
        moves = event.name == "address_cut_off" and one.item.subject in leaving
        if is_error and event.name not in _EXPECTED_ERRORS and not moves:
            return (one.seen_at if was_pending else ready) + spec.group_wait
        if is_error and not has_error:  # a long stall tolerance must not use up the wait
            until, has_error = one.seen_at + MAX_HOLD_S, True
        if event.name == LEAVING:
            leaving.add(one.item.subject)
        if event.name in _SILENCE and one.selected:
            pending.add(f"server/{server_of(event)}")
        elif (event.name == "group_failed" or moves) and one.selected:
            pending.add(one.item.subject)
        elif event.name == "server_heard":
            pending.discard(f"server/{server_of(event)}")
        elif event.name == "group_granted" and pending:
            pending.discard(f"server/{event.fields.get('previous_owner')}")
            pending.add(one.item.subject)
        elif event.name in ("group_online", "failover_completed"):
            pending -= {one.item.subject, f"server/{event.fields.get('previous_owner')}"}
        if was_pending:
            ready = one.seen_at
    return max(until, first + spec.group_wait) if pending else ready + spec.group_wait
