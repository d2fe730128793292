"""Parses schedules in systemd's calendar syntax, such as `Mon..Fri 02:30 Europe/Berlin`.

A *tick* is a point in time at which the schedule is due. A schedule without a time zone uses UTC,
because the servers of one cluster may be set to different zones.
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Annotated

from pydantic import AfterValidator, Field

EXAMPLES = "hourly, '*:0/15' or 'Mon..Fri 02:30 Europe/Berlin'"


def ticks_after(schedule: str, wall: float) -> Iterator[float]:
    """Yield the times after `wall` at which the schedule is due, in order."""
    from oncalendar import TzIterator

    for moment in TzIterator(schedule, datetime.fromtimestamp(wall, UTC)):
        # In the hour that is repeated in autumn, ticks of its first pass come up again.
        if moment.timestamp() > wall:
            yield moment.timestamp()


def next_tick(schedule: str, wall: float) -> float | None:
    return next(ticks_after(schedule, wall), None)


def last_tick(schedule: str, after: float, until: float) -> float | None:
    """Return the last time after `after`, and up to `until`, at which the schedule is due.

    Return None if there is no such time. A binary search is used, because the schedule may be due
    millions of times in that range.
    """
    found = next_tick(schedule, after)
    if found is None or found > until:
        return None
    end = until
    while end - found >= 1:
        middle = (found + end) / 2
        later = next_tick(schedule, middle)
        if later is not None and later <= until:
            found = later
        else:
            end = middle
    return found


def _checked(text: str) -> str:
    from oncalendar import OnCalendarError

    try:
        first = next_tick(text, 0.0)
    except (OnCalendarError, ValueError, OSError) as error:
        is_cron = len(text.split()) == 5 or text.startswith("@")
        problem = "this is the syntax of cron" if is_cron else "check each part, and the time zone"
        expected = f"expected a systemd calendar event, such as {EXAMPLES}"
        raise ValueError(f"{text!r} is not a valid schedule ({problem}); {expected}") from error
    if first is None:
        raise ValueError(f"{text!r} names a day that does not exist")
    return text


Schedule = Annotated[str, Field(min_length=1, max_length=200), AfterValidator(_checked)]
