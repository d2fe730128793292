"""Compares wall-clock times, and formats them for messages."""

from datetime import UTC, datetime

CLOCK_SKEW_S = 60.0
"""The maximum difference between two servers' clocks, in seconds.

A timestamp that lies further in the future is treated as wrong.
"""


def is_recent(at_wall: float, window_s: float, now_wall: float) -> bool:
    """Return whether the time `at_wall` lies within `window_s` seconds before `now_wall`.

    A timestamp in the future comes from a wrong clock, and does not count as recent.
    """
    return -CLOCK_SKEW_S <= now_wall - at_wall < window_s


def clock_time(wall: float) -> str:
    """Format a wall-clock time for messages, e.g. `16:40:05 UTC`."""
    return datetime.fromtimestamp(wall, UTC).strftime("%H:%M:%S UTC")


def date_and_time(wall: float) -> str:
    """Format a wall-clock time with its date, e.g. `2026-03-01 16:40:05 UTC`."""
    return datetime.fromtimestamp(wall, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
