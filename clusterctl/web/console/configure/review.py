"""The page that shows the plan of a draft, and applies or commits exactly what it has shown."""

from contextlib import suppress
from typing import Any

from starlette.responses import Response

from clusterctl.access.roles import Forbidden, PasswordNeeded
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import parse_ref
from clusterctl.planning.changes import on_newest
from clusterctl.planning.editing import refuse_followed
from clusterctl.planning.edits import Edit, Edits
from clusterctl.planning.outage import read_estimates
from clusterctl.planning.plan import Plan
from clusterctl.render.plan import effect_lines, listed
from clusterctl.sync.commit_requests import CommitRequest, request_commit
from clusterctl.web.api.applying import needs_password
from clusterctl.web.console.configure.checks import Review, conflicts_of, review_edits, token_of
from clusterctl.web.console.configure.draft import Draft
from clusterctl.web.console.configure.workspace import Workspace
from clusterctl.web.console.frame.templates import url
from reconciler.ports.store import StoreError


async def show(space: Workspace) -> Response:
    failure = None
    if space.posted:
        try:
            return space.go(await act(space))
        except PasswordNeeded:
            raise
        except Failure as error:
            failure = error
    values = await shown(space)
    return space.page("configure/review.html", 409 if failure else 200, failure=failure, **values)


async def shown(space: Workspace) -> dict[str, Any]:
    """Return the template variables for `review_form.html`."""
    review = await _review(space)
    effects = await effects_of(space, review.plan) if review.plan else []
    return {"review": review, "effects": effects, "token_of": token_of}


async def effects_of(space: Workspace, plan: Plan) -> list[str]:
    return [*effect_lines(plan, await read_estimates(space.connection, plan)), *plan.consequences]


async def _review(space: Workspace) -> Review:
    async def attempt() -> Review:
        now = await Workspace.of(space.request)
        return await review_edits(now.visit, now.edits, now.stored)

    space.count_inquiry()
    return await on_newest(attempt)


def not_as_shown() -> Failure:
    text = "the plan has changed since it was shown; nothing was applied. Review the new plan"
    return Failure(text, ExitCode.CONFLICT)


async def act(space: Workspace) -> str:
    """Perform the action of the pressed button, and return the next page's URL.

    Raises `Failure`.
    """
    if "apply" in space.posted or "commit" in space.posted:
        return await (_commit if "commit" in space.posted else _apply)(space)
    if "discard" not in space.posted:
        await space.change(lambda draft: _resolved(space, draft))
        return url(space.request.url.path, step=space.query("step"))
    if space.edits and space.value("discard") != token_of(space.edits):
        raise not_as_shown()
    await space.change(lambda draft: draft.without(space.edits))
    return space.home


def _resolved(space: Workspace, draft: Draft) -> Draft:
    """Return the draft with one edit conflict resolved as the user chose.

    The draft is unchanged if the conflict has changed since it was shown.
    """
    for name, theirs in conflicts_of(draft.edits, space.stored).items():
        mine = draft.edits[name]
        ways = {"mine": mine.new, "theirs": theirs.new}
        if both := mine.merged_with(theirs.new):
            ways["both"] = both
        for way, content in ways.items():
            if space.value(way) == token_of(mine, theirs):
                settled = {name: Edit(old=theirs.new, new=content)}
                return draft.without({name: mine}).with_edits(settled)
    return draft


async def _agreed(space: Workspace) -> tuple[Review, Plan]:
    """Plan the draft again, and return the review and the plan.

    The request is refused if they differ from what the page showed.
    """
    review = await _review(space)
    if isinstance(review.refusal, Forbidden):
        await space.visit.note_refusal(review.refusal.message)
    if review.refusal is not None:
        raise review.refusal
    if review.plan is None or review.token != space.value("token"):
        raise not_as_shown()
    return review, review.plan


async def _apply(space: Workspace) -> str:
    applied: dict[str, Edit] = {}

    async def planner() -> Plan:
        review, plan = await _agreed(space)
        for name in review.followed:
            refuse_followed(parse_ref(name), plan.proposal.stored.objects[name], plan.records)
        if review.taken_over and not space.value("take-over"):
            text = "some objects were applied from another source; confirm that you take them over"
            raise Failure(text, ExitCode.CONFLICT)
        applied.update(review.edits)
        return plan

    revision = await space.apply(planner)
    await _forget(space, applied)
    return (
        space.home if space.step or space.visit.caller.groups else f"/configure/history/{revision}"
    )


async def _commit(space: Workspace) -> str:
    if not space.edits:  # the form was sent twice
        return space.home
    review, plan = await _agreed(space)
    if not review.syncer:
        raise Failure("no sync process can commit", ExitCode.REFUSED, "clusterctl sync status")
    if needs_password(plan.proposal):
        await space.visit.require_password()
    space.visit.site.changes.take(space.visit.caller.name)
    names = [name.lower() for name in review.edits]
    message, author = space.message or f"Change {listed(names, 3)}", space.visit.caller.name
    # First, because the syncer may make the commit although its answer never arrives.
    await space.visit.audit("commit", " ".join(names), message)
    request = CommitRequest(edits=dict(review.edits), author=author, message=message)
    commit = await request_commit(space.connection, review.syncer, request)
    await _forget(space, review.edits)
    return url(space.home, commit=commit[:7])


async def _forget(space: Workspace, done: Edits) -> None:
    # The change is made, and edits that the cluster has do not count anyway.
    with suppress(StoreError, Failure):
        await space.change(lambda draft: draft.without(done))
