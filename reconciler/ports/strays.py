"""Describes a stray instance: a running resource that the cluster did not start."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Stray:
    """An instance of a resource that the cluster did not start. `detail` says what was found.

    A finding that is not `certain` may be some other program, so it is reported but never stopped.
    A `likely` finding still blocks a start on another server. `named` means that the resource's own
    commands name the instance, so it definitely runs here, even if the cluster may not stop it.
    """

    detail: str
    certain: bool = True
    likely: bool = False
    named: bool = False
