"""Plans and applies spec changes for an API caller, after checking the caller's permissions."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from dataclasses import replace

from clusterctl.access.editing import check_changes, check_given
from clusterctl.access.roles import ANY_GROUP, Role
from clusterctl.planning.apply import apply_plan, refuse_unconfirmed
from clusterctl.planning.changes import MARKS, Proposal, on_newest, short
from clusterctl.planning.plan import Plan, Request, make_plan, require_revision
from clusterctl.planning.rules.proposals import propose
from clusterctl.web.api.once import Attempt, once
from clusterctl.web.api.visit import Visit
from reconciler.spec_revisions import load_stored


def permit(visit: Visit, proposal: Proposal) -> None:
    """Raise `Forbidden` unless the caller may make these changes."""
    check_changes(visit.caller, proposal)


def needs_password(proposal: Proposal) -> bool:
    """Return whether the caller must enter the password again for this change.

    That is required to remove an object, and to change a Listener, which controls who may log in.
    """
    return bool(proposal.removed) or any(name.startswith("Listener/") for name in proposal.texts)


async def plan_specs(visit: Visit, request: Request) -> Plan:
    """Make a plan.

    Permissions are checked first, because servers run programs from the specs to validate them.
    """
    visit.require(Role.ADMIN if request.force else Role.EDITOR, ANY_GROUP)
    if not visit.may(Role.ADMIN):
        stored = await visit.connection.repository.read()
        require_revision(stored, request.if_revision)

        def check() -> None:
            given, types = request.given, visit.types
            check_given(visit.caller, given, load_stored(stored, types))
            permit(
                visit,
                propose(
                    given,
                    stored,
                    types,
                    source=request.source,
                    prune=request.prune,
                    remove=request.remove,
                ),
            )

        await asyncio.to_thread(check)
        request = replace(request, if_revision=stored.revision)
    plan = await make_plan(visit.connection, request, visit.types)
    _permit_plan(visit, plan)
    if visit.caller.groups:
        own = {item.source for item in request.given.objects.values()}
        warnings = tuple(warning for warning in plan.warnings if warning.file in own)
        plan = replace(plan, proposal=replace(plan.proposal, warnings=warnings))
    return plan


def _permit_plan(visit: Visit, plan: Plan) -> None:
    permit(visit, plan.proposal)
    for effect in plan.effects:
        owned = plan.records.groups.get(effect.group)
        visit.require(Role.EDITOR, (owned and owned.follows) or effect.group)


async def apply_specs(
    visit: Visit,
    planner: Callable[[], Awaitable[Plan]],
    *,
    key: str,
    asked: str,
    message: str = "",
    confirmed: bool = False,
) -> int:
    """Apply the plan at most once per idempotency key, and return the revision of the specs."""
    visit.require(Role.EDITOR, ANY_GROUP)

    async def work(attempt: Attempt) -> str:
        plan = await planner()
        _permit_plan(visit, plan)
        followed = plan.records.sync_status
        if followed is not None and followed.source == plan.request.source:
            visit.require(Role.ADMIN)  # the name of that source would get round a review in git
        if needs_password(plan.proposal):
            await visit.require_password()
        changed = " ".join(f"{MARKS[one.kind]}{short(one.ref)}" for one in plan.proposal.changes)
        attempt.entry = ("apply", changed, message)
        if not confirmed:
            refuse_unconfirmed(plan, "review and confirm the plan (API: send its digest as agreed)")
        if plan.stops and plan.refusal is None:  # they stay, even if the apply then fails
            await visit.audit("stop", " ".join(map(short, plan.stops)), message)
        head = visit.connection.keys.head
        connection = attempt.connection(head, lambda put: f"r{json.loads(put.value)['revision']}")
        revision = await apply_plan(
            connection, plan, author=visit.caller.name, message=message, confirmed=confirmed
        )
        return f"r{revision}"

    result, _ = await on_newest(lambda: once(visit, key, asked, "specs", work))
    return int(result.removeprefix("r"))
