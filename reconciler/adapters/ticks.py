"""Aligns the periodic work of one process to shared wake-ups, which cost more than the work."""


def until_tick(now: float, period_s: float) -> float:
    """Return the seconds until the next multiple of the period: never more than the period."""
    return period_s - now % period_s
