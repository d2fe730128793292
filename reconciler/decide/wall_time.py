"""Compares wall-clock times, and formats them for messages."""

from datetime import UTC, datetime

CLOCK_SKEW_S = 60.0
"""The clocks of two servers may differ by this much. A stamp further in the future is an error."""


def is_recent(at_wall: float, window_s: float, now_wall: float) -> bool:
    """Return whether it happened within the window.

    A stamp from the future was written by a wrong clock and does not count.
    """
    return -CLOCK_SKEW_S <= now_wall - at_wall < window_s


def clock_time(wall: float) -> str:
    """Return a time as operators read it: `16:40:05 UTC`."""
    return datetime.fromtimestamp(wall, UTC).strftime("%H:%M:%S UTC")


def date_and_time(wall: float) -> str:
    """Return a time that may be on another day: `2026-03-01 16:40:05 UTC`."""
    return datetime.fromtimestamp(wall, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
