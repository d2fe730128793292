"""Decides what goes into the next notification, who sends it, and when. Pure.

A notification is recorded only after it was sent. So a crash in between causes a duplicate, never a
loss.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from clusterctl.notices.notice import RANK, Item
from clusterctl.notices.routing import ENDS, fingerprint, matches, scope_of
from reconciler.decide.records.notices import Delivery
from specs.notifier import NotifierSpec

BURST = 5
REMEMBERED = 300
MAX_PAUSE_S = 60.0
LOGIN_PAUSE_S = 300.0
"""Backoff after a refused login, because rapid retries could lock the account."""
TAKEOVER_MARGIN_S = 5.0


@dataclass(frozen=True, slots=True)
class Waiting:
    """An event that has been queued since `seen_at`, on this server's clock.

    If no route has `selected` the event, it is sent only if it resolves a problem that was reported
    earlier. `notified` means that the event's own server already sent it while the store was
    unavailable.
    """

    item: Item
    selected: bool
    revision: int = 0
    seen_at: float = 0.0
    notified: bool = False


@dataclass(frozen=True, slots=True)
class Digest:
    """The content of the next notification.

    It has the items, the number of events that did not fit, and the value to store as
    `Delivery.told` after sending.
    """

    items: tuple[Item, ...]
    more: int
    told: dict[str, float]


def digest(waiting: Iterable[Waiting], before: Mapping[str, float], spec: NotifierSpec) -> Digest:
    """Build the next notification: merge duplicate events, and omit those sent recently."""
    told: dict[str, dict[str, float]] = {}
    for mark, wall in before.items():
        told.setdefault(mark.rsplit(" ", 2)[0], {})[mark] = wall
    items: dict[str, Item] = {}
    for one in waiting:
        item, mark, wall = one.item, fingerprint(one.item), one.item.event.at_wall
        known = told.setdefault(scope_of(item), {})
        resolves = _forget_ended(known, item.event.name)
        is_news = one.selected and abs(wall - known.get(mark, float("-inf"))) >= spec.repeat_after
        if is_news:
            known[mark] = wall
        if one.notified:
            continue
        if is_news or (resolves and (spec.resolved or one.selected)):
            # Move it to the end, so that the last line shows the current state of something that
            # flaps.
            count = items.pop(mark).count if mark in items else 0
            items[mark] = replace(item, count=count + 1, resolves=resolves)
        elif one.selected and mark in items:
            items[mark] = replace(items[mark], count=items[mark].count + 1)
    worst = set(sorted(items, key=lambda mark: -RANK[items[mark].severity])[: spec.max_events])
    marks = sorted((wall, mark) for known in told.values() for mark, wall in known.items())
    return Digest(
        items=tuple(item for mark, item in items.items() if mark in worst),
        more=len(items) - len(worst),
        told={mark: wall for wall, mark in marks[-REMEMBERED:]},
    )


def _forget_ended(known: dict[str, float], event: str) -> bool:
    """Remove the problems that this event resolves from `known`; return True if it had any."""
    if event not in ENDS:
        return False
    names = {mark: mark.rsplit(" ", 2)[1] for mark in known}
    ended = [mark for mark, name in names.items() if name != event and matches(name, ENDS[event])]
    for mark in ended:
        del known[mark]
    return bool(ended)


def patience(record: Delivery, spec: NotifierSpec, me: str, online: Sequence[str]) -> float:
    """Return how many seconds this server waits for preceding servers to send a due notification.

    Dead servers are not waited for. A server whose process hangs is skipped after this time.
    """
    line = sorted(online, key=lambda name: (name < record.sender, name))
    return (line.index(me) if me in line else len(line)) * (spec.timeout + TAKEOVER_MARGIN_S)


def after_success(record: Delivery, spec: NotifierSpec, me: str, wall: float) -> Delivery:
    """Return the delivery record after a notification was sent, with its rate limit updated.

    Up to `BURST` notifications may be sent at once, and then one per `groupInterval`.
    """
    allowed = (BURST - 1) * spec.group_interval
    ahead = min(max(record.busy_wall - wall, 0.0), allowed) + spec.group_interval
    return Delivery(
        through=record.through,
        told=record.told,
        deferred=record.deferred,
        sender=me,
        pause_s=max(0.0, ahead - allowed),
        busy_wall=wall + ahead,
        sent=record.sent + 1,
        sent_wall=wall,
    )


def after_failure(
    record: Delivery, me: str, online: Sequence[str], error: str, *, login: bool
) -> Delivery:
    """Return the delivery record after a failed attempt, so that the next server tries.

    That server's network or credentials may work.
    """
    pause = min(0.25 * 2 ** min(record.failures, 10), MAX_PAUSE_S)
    update = {
        "sender": min(online, key=lambda name: (name <= me, name), default=me),
        "failures": record.failures + 1,
        "pause_s": LOGIN_PAUSE_S if login and record.failures else pause,
        "error": f"{me}: {error}",
    }
    return record.model_copy(update=update)
