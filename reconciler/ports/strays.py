"""An instance of a resource that the cluster did not start, as the resource's type sees it."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Stray:
    """An instance of a resource that the cluster did not start. `detail` says what was found.

    A finding that may be something else is not `certain`: it is reported, and never stopped. If it
    is `likely`, it still blocks a start on another server. One that is `named` by the resource's
    commands surely runs here, even if the cluster may not stop it.
    """

    detail: str
    certain: bool = True
    likely: bool = False
    named: bool = False
