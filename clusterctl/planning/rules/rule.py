"""Defines the inputs and results of admission rules, which check each change of the specs."""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Generic, TypeVar

from clusterctl.client.connection import Connection
from clusterctl.forecast.preview import Impact
from clusterctl.planning.changes import Proposal
from clusterctl.planning.rules.readiness_rules import Survey
from clusterctl.views.stored import StoredRecords
from specs.catalogue import TypeCatalogue
from specs.errors import SpecProblem


class Entrance(StrEnum):
    """The ways in which a change can be submitted. A rule can exempt some of them."""

    APPLY = "apply"  # also plan, diff, saved plans, edit, set, the API and the console
    ROLLBACK = "rollback"
    SYNC = "sync"
    DELETE = "delete"  # also a server that leaves the cluster
    CHECK = "check"  # stores nothing and has no cluster


@dataclass(frozen=True)
class Change:
    """A proposal together with the current cluster state.

    With `stop`, the objects that it removes are stopped first.
    """

    entrance: Entrance
    proposal: Proposal
    records: StoredRecords
    types: TypeCatalogue
    connection: Connection
    wall: float
    stop: bool
    effects: tuple[Impact, ...]
    survey: Survey


@dataclass(frozen=True)
class Hold:
    """A consequence that an operator must confirm before the change is stored.

    A confirmation is bound to `code` and `subject` (such as `group/web`), not to the wording.
    """

    code: str
    subject: str
    text: str = field(compare=False, repr=False)


Findings = Iterable[SpecProblem | Hold]
SpecCheck = Callable[[Proposal], Iterable[SpecProblem]]
ClusterCheck = Callable[[Change], Findings | Awaitable[Findings] | None]
Check = TypeVar("Check")


@dataclass(frozen=True)
class Rule(Generic[Check]):
    """One admission rule: a row of the rule table.

    `check` returns its findings, or raises `SpecErrors`. A `ClusterCheck` raises `Failure` if the
    change is valid but cannot be made now. `exempt` maps each entry point that skips the rule to
    the reason. `warns_only` does the same for entry points where the rule's errors are only
    warnings.
    """

    name: str
    check: Check
    exempt: Mapping[Entrance, str] = field(default_factory=dict)
    warns_only: Mapping[Entrance, str] = field(default_factory=dict)
