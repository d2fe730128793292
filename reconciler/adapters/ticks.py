"""Aligns the periodic tasks of a process, so that they wake up at the same moments.

A wake-up costs more CPU time than the work that these tasks do.
"""


def until_tick(now: float, period_s: float) -> float:
    """Return the seconds until the next multiple of the period: never more than the period."""
    return period_s - now % period_s
