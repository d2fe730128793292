"""An instance of a resource that the cluster did not start, as the resource's type sees it."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Stray:
    """`detail` says what was found. What may be something else is not `certain`: it is reported,
    and never stopped. If it is `likely`, it still holds up a start on another server. What is
    `named` by the resource's commands surely runs here, even if the cluster may not stop it."""

    detail: str
    certain: bool = True
    likely: bool = False
    named: bool = False
