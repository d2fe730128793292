"""Describes why something cannot be done now, and whether waiting may help."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Obstacle:
    """The reason why an action is not possible now. `passes` is true if waiting may help."""

    text: str
    passes: bool
