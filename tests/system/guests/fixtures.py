"""Guests for the tests of this folder; a test is skipped where none can be started."""

from dataclasses import dataclass

from tests.support.guests.guest import Guest


@dataclass(frozen=True, slots=True)
class Pair:
    one: Guest
    two: Guest
