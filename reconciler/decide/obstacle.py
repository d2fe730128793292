"""Describes why something cannot be done now, and whether waiting may help."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Obstacle:
    """The reason why something cannot be done now. `passes` means that it may be transient."""

    text: str
    passes: bool
