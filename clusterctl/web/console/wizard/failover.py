"""Wizard step 7: reviews the draft, simulates each server's loss, and tests a real failover."""

from typing import Any

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.forecast.outcome import GroupOutcome, simulate
from clusterctl.forecast.scenario import Faults, Subject, history_of
from clusterctl.planning.plan import Plan
from clusterctl.views.failover import Failover, changes_of_owner, failover_of
from clusterctl.web.console.configure import review
from clusterctl.web.console.configure.worker import in_worker
from clusterctl.web.console.configure.workspace import Workspace
from clusterctl.web.console.wizard.fencing import lacks_consent
from reconciler.decide.effective_specs import specs_of

MAX_SIMULATED = 8


async def values(space: Workspace) -> dict[str, Any]:
    found: dict[str, Any] = {"lacks_consent": lacks_consent(space), "group": None}
    if space.edits:
        found |= await review.shown(space)
        found["losses"] = None
        if space.query("ask") and (plan := found["review"].plan):
            found["losses"] = await in_worker(_losses, space, plan)
    elif space.draft.group in space.applied.groups:
        found |= {
            "group": space.view.cluster.group(space.draft.group),
            "tested": await _tested(space),
        }
    return found


async def _tested(space: Workspace) -> dict[str, Failover]:
    """Return the group's last move and last failover since the specs were applied.

    The keys are the kinds of proof that the previous owner had stopped.
    """
    view, tested = space.view, dict[str, Failover]()
    head = None if view.stale_since else await space.connection.repository.head()
    for grant in changes_of_owner(view.events, space.draft.group):
        proof = str(grant.fields.get("proof"))
        if head and view.event_revisions[grant.id] > head.mod_revision and proof not in tested:
            tested[proof] = failover_of(grant, view.events)
    return tested


def _losses(space: Workspace, plan: Plan) -> dict[str, GroupOutcome]:
    """Map each server to what its crash would do to the group.

    The group's own servers come first.
    """
    specs, name = specs_of(plan.proposal.new, 1), space.draft.group
    if specs is None or name not in specs.groups:
        return {}
    members = {member.server: member.reachable for member in space.view.members}
    # Servers that get their first specs have no session yet, and would count as dead.
    records = plan.records if plan.proposal.old.servers else None
    history = history_of(space.view.events, plan.records)
    subject = Subject(specs, members, plan.wall, records, history)
    servers = list(dict.fromkeys((*specs.servers_of(name), *specs.servers)))[:MAX_SIMULATED]
    return {
        server: outcome
        for server in servers
        for outcome in simulate(subject, Faults(killed=frozenset({server}))).groups
        if outcome.name == name
    }


async def act(space: Workspace) -> str:
    if "finish" in space.posted:
        await space.change(lambda draft: draft.but(step=1, group="", unprotected=()))
        return "/"
    if lacks_consent(space) and space.posted.keys() & {"apply", "commit"}:
        text = "quorum or fencing is missing: in step 3, add it or accept manual failover"
        raise Failure(text, ExitCode.REFUSED)
    return await review.act(space)
