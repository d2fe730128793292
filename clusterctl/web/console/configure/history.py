"""The revision pages: the list, the diff between two revisions, and rollback."""

from functools import partial

from starlette.responses import Response

from clusterctl.access.roles import PasswordNeeded
from clusterctl.client.failure import Failure
from clusterctl.client.objects import parse_revision
from clusterctl.planning.changes import MARKS, change_lines, short
from clusterctl.planning.edits import Content, Edit
from clusterctl.planning.plan import Plan, plan_rollback
from clusterctl.planning.revisions import changed_objects, changes_between
from clusterctl.render.plan import listed
from clusterctl.web.api.applying import permit
from clusterctl.web.console.configure.checks import consequences, token_of
from clusterctl.web.console.configure.objects import as_download
from clusterctl.web.console.configure.review import effects_of, not_as_shown
from clusterctl.web.console.configure.worker import in_worker
from clusterctl.web.console.configure.workspace import Workspace
from reconciler.spec_revisions import StoredSet


async def show_all(space: Workspace) -> Response:
    revisions = await space.connection.repository.history()
    changed = await changed_objects(space.connection)
    if only := space.query("object"):
        revisions = tuple(one for one in revisions if only in changed.get(one.revision, (only,)))
    summaries = {
        number: listed([f"{MARKS[kind]} {short(name)}" for name, kind in objects.items()], 4)
        for number, objects in changed.items()
    }
    return space.page("configure/history.html", revisions=revisions, summaries=summaries)


async def show_one(space: Workspace) -> Response:
    repository = space.connection.repository
    new, kept = await _revision(space), [one.revision for one in await repository.history()]
    parent = max((number for number in kept if number < new.revision), default=0)
    old = await repository.read(parse_revision(space.query("from") or str(parent), 0))
    changes = await in_worker(changes_between, old, new, space.types)
    return space.page(
        "configure/revision.html",
        old=old,
        new=new,
        others={number: f"r{number}" for number in (*kept, 0) if number != new.revision},
        lines=change_lines(changes),
        edits=_edits(old, new),
    )


async def download(space: Workspace) -> Response:
    found = await _revision(space)
    contents = {name: one for name, item in found.objects.items() if (one := Content.of(item))}
    name = f"{space.connection.settings.cluster}-r{found.revision}"
    return await in_worker(as_download, name, contents)


async def roll_back(space: Workspace) -> Response:
    target, failure = await _revision(space), None
    planner = partial(plan_rollback, space.connection, target.revision, space.types, stop=True)

    async def agreed() -> Plan:
        if _token(plan := await planner()) != space.value("token"):
            raise not_as_shown()
        return plan

    if space.posted:
        try:
            return space.go(f"/configure/history/{await space.apply(agreed)}")
        except PasswordNeeded:
            raise
        except Failure as error:
            failure = error
    plan = await planner()
    permit(space.visit, plan.proposal)
    return space.page(
        "configure/rollback.html",
        409 if failure else 200,
        plan=plan,
        token=_token(plan),
        failure=failure or plan.refusal,
        edits=_edits(plan.proposal.stored, target),
        effects=await effects_of(space, plan),
    )


def _token(plan: Plan) -> str:
    return token_of(plan.revision, plan.rollback_to, consequences(plan))


async def _revision(space: Workspace) -> StoredSet:
    number = parse_revision(space.request.path_params["revision"])
    return await space.connection.repository.read(number)


def _edits(old: StoredSet, new: StoredSet) -> dict[str, Edit]:
    found = {
        name: Edit(old=Content.of(old.objects.get(name)), new=Content.of(new.objects.get(name)))
        for name in sorted({*old.objects, *new.objects})
    }
    return {name: edit for name, edit in found.items() if edit.old != edit.new}
