"""Compares a group's specs with what runs, and describes what `adopt` and `release` would do."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from clusterctl.actions.action_plan import ActionPlan
from clusterctl.actions.maintenance.records import effective, snapshot_of
from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.requests import inquire
from clusterctl.views.cluster_state import ClusterState
from reconciler.decide.actions import Advice
from reconciler.decide.operations.adoption_requests import why_no_release
from reconciler.decide.ownership.surveys import (
    Assessment,
    assess_adoption,
    unanswered,
    why_no_adoption,
)
from reconciler.decide.records.readiness import Inquiry
from reconciler.decide.records.surveys import FEATURE, Survey, Surveys
from reconciler.decide.servers.released import surveyors
from reconciler.decide.snapshot import Snapshot

if TYPE_CHECKING:
    from specs.loading.load import TypeCatalogue

REPLY_TIMEOUT_S = 25.0


@dataclass(frozen=True, slots=True)
class Comparison:
    """What each server runs of a group, and what follows for an adoption."""

    surveys: Mapping[str, Survey]
    assessment: Assessment

    @property
    def warnings(self) -> list[str]:
        """The gaps that an adoption would leave."""
        survey = self.surveys.get(self.assessment.server)
        found = survey.resources.items() if survey else ()
        gaps = [f"{name}: {one.warning}" for name, one in found if one.warning]
        return gaps + [one.text for one in self.assessment.overridden]


def require_new_agents(cluster: ClusterState) -> None:
    """Raise `Failure` (5) if an agent could not even read the request."""
    sessions = cluster.records.sessions
    if older := sorted(name for name, one in sessions.items() if FEATURE not in one.features):
        text = f"the agent on {', '.join(older)} is too old to adopt or release; upgrade it first"
        raise Failure(f"refused: {text}", ExitCode.REFUSED, "clusterctl agent status")


def require_new_agents_for_start(cluster: ClusterState, target: str) -> None:
    """Raise `Failure` (5) if an older coordinator could start a released group unchecked."""
    record = cluster.records.groups.get(target.removeprefix("group/"))
    if record is not None and record.left_on:
        require_new_agents(cluster)


async def compare(
    connection: Connection,
    types: "TypeCatalogue",
    cluster: ClusterState,
    group: str,
    *,
    force: bool,
) -> Comparison:
    """Have every server of the group check its resources now. Nothing is changed."""
    snapshot = await _snapshot(connection, types, cluster)
    if known := why_no_adoption(snapshot, group):
        return Comparison({}, Assessment(obstacles=known))

    async def read(server: str, request: str) -> Survey | None:
        stored = await connection.store.get(connection.keys.surveys(server))
        found = Surveys.from_bytes(stored.value).answers.get(request) if stored else None
        return found if found and found.spec == snapshot.specs.digest_of(group) else None

    servers = [name for name in surveyors(snapshot, group) if name in cluster.records.sessions]
    surveys = await inquire(
        connection, lambda lease: Inquiry(survey=group, lease=lease), servers, read, REPLY_TIMEOUT_S
    )
    found = assess_adoption(snapshot, group, surveys, force=force)
    if found.awaited:
        found = Assessment(obstacles=(unanswered(group, found.awaited),))
    return Comparison({name: surveys[name] for name in servers if name in surveys}, found)


async def plan_adoption(
    connection: Connection,
    types: "TypeCatalogue",
    cluster: ClusterState,
    group: str,
    *,
    force: bool,
) -> ActionPlan:
    found = await compare(connection, types, cluster, group, force=force)
    if (refusal := found.assessment.refusal) is not None:
        return _refused(refusal)
    note = f"group {group} is adopted on {found.assessment.server}, and nothing is restarted"
    return ActionPlan(notes=(note, *found.warnings))


async def plan_release(
    connection: Connection,
    types: "TypeCatalogue",
    cluster: ClusterState,
    group: str,
    *,
    force: bool,
) -> ActionPlan:
    if (
        refusal := why_no_release(await _snapshot(connection, types, cluster), group, force=force)
    ) is not None:
        return _refused(refusal)
    owner = cluster.records.groups[group].owner
    note = f"group {group} keeps running on {owner}, but is no longer monitored or failed over"
    return ActionPlan(notes=(note,))


async def _snapshot(
    connection: Connection, types: "TypeCatalogue", cluster: ClusterState
) -> Snapshot:
    specs = effective(types, await connection.repository.read())
    return await snapshot_of(connection, specs, cluster.records)


def _refused(refusal: Advice) -> ActionPlan:
    return ActionPlan(refusal=refusal.text, next=refusal.next_command)
