"""Runs the admission rules on a change of the specs, and collects their errors and warnings."""

import asyncio
from collections.abc import Awaitable, Iterable
from dataclasses import dataclass, replace
from typing import Any

from clusterctl.client.connection import Connection
from clusterctl.client.failure import Failure
from clusterctl.forecast.preview import Impact
from clusterctl.planning.apply_effects import forecast
from clusterctl.planning.changes import Proposal
from clusterctl.planning.rules.readiness_rules import survey_servers
from clusterctl.planning.rules.rule import Change, Entrance, Hold, Rule
from clusterctl.planning.rules.table import CLUSTER_RULES, SPEC_RULES
from clusterctl.views.stored import StoredRecords
from specs.catalogue import TypeCatalogue
from specs.errors import Severity, SpecErrors, SpecProblem
from specs.rules.check import errors_of


@dataclass(frozen=True)
class Admission:
    """The result of the admission rules for a valid change.

    The change may be stored if there is no `refusal` and the user has confirmed all `holds`.
    """

    warnings: tuple[SpecProblem, ...]
    refusal: Failure | None
    holds: tuple[Hold, ...]
    effects: tuple[Impact, ...]


def spec_problems(proposal: Proposal, entrance: Entrance) -> list[SpecProblem]:
    """Return the errors and warnings of the rules that need only the specs, not the live state."""
    rules = (rule for rule in SPEC_RULES if entrance not in rule.exempt)
    return [one for rule in rules for one in _weighed(rule, entrance, rule.check(proposal))]


async def admit(
    connection: Connection,
    proposal: Proposal,
    records: StoredRecords,
    types: TypeCatalogue,
    entrance: Entrance,
    *,
    stop: bool,
) -> Admission:
    """Run the rules that need the live cluster state. Raises `SpecErrors` with all errors."""
    wall = connection.clock.wall()
    survey = await survey_servers(connection, proposal, records)
    effects = await asyncio.to_thread(forecast, proposal, records, wall)
    change = Change(entrance, proposal, records, types, connection, wall, stop, effects, survey)
    problems, holds, refusals = list[SpecProblem](), list[Hold](), list[Failure]()
    for rule in (rule for rule in CLUSTER_RULES if entrance not in rule.exempt):
        try:
            result = rule.check(change)
            found = list(await result if isinstance(result, Awaitable) else result or ())
        except SpecErrors as error:
            found = list(error.problems)
        except Failure as refusal:
            refusals.append(refusal)
            continue
        holds += (one for one in found if isinstance(one, Hold))
        problems += _weighed(rule, entrance, (one for one in found if isinstance(one, SpecProblem)))
    if errors := errors_of(problems):
        raise SpecErrors(*errors)
    return Admission(tuple(problems), next(iter(refusals), None), tuple(holds), effects)


def _weighed(
    rule: Rule[Any], entrance: Entrance, problems: Iterable[SpecProblem]
) -> Iterable[SpecProblem]:
    if entrance not in rule.warns_only:
        return problems
    return (replace(problem, severity=Severity.WARNING) for problem in problems)
