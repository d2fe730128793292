"""The editor page for one object, which shows a form next to the YAML.

The page carries all of its state, so any server can answer the next request. `opened` is the object
as it was when the page was opened. `shown` is the text from which the form was built.
"""

from dataclasses import replace
from functools import partial

from starlette.responses import Response

from clusterctl.client.agent_inquiry import ask_for_metadata
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import parse_ref
from clusterctl.planning.changes import short
from clusterctl.planning.edits import Content, Edit
from clusterctl.web.console.configure.checks import problems_of
from clusterctl.web.console.configure.choices import in_specs, kinds_for, scan_servers
from clusterctl.web.console.configure.draft import Draft
from clusterctl.web.console.configure.form import form_of, topic_of
from clusterctl.web.console.configure.sheet import (
    Sheet,
    errors_by_field,
    finished,
    name_of,
    opened_sheet,
    received_sheet,
)
from clusterctl.web.console.configure.worker import in_worker
from clusterctl.web.console.configure.workspace import Workspace
from clusterctl.web.console.configure.writing import value_at
from reconciler.agent_metadata import agent_name
from specs.errors import SpecProblem

_UNNAMED = "YAML"


class _SavedMeanwhile(Exception):
    """Raised if another browser window has saved this object to the draft in the meantime."""

    def __init__(self, content: Content | None) -> None:
        self.content = content


async def edit(space: Workspace) -> Response:
    given = space.request.path_params.get("ref")
    ref = str(parse_ref(given)) if given else ""
    if not space.posted:
        return await _page(
            space, opened_sheet(space.contents, ref, space.request.query_params, space.types)
        )
    sheet = await in_worker(received_sheet, space.posted, ref, space.types)
    if "save" not in space.posted or sheet.refused:
        return await _page(space, sheet)
    try:
        await _save(space, sheet)
    except _SavedMeanwhile as other:
        theirs = Edit(old=sheet.opened, new=other.content)
        return await _page(space, replace(sheet, opened=other.content), 409, theirs=theirs)
    except Failure as failure:
        return await _page(space, sheet, 422, failure=failure)
    return space.go("/configure/review" if space.value("save") == "review" else space.home)


async def _save(space: Workspace, sheet: Sheet) -> None:
    name = await in_worker(name_of, sheet)
    if not name:
        raise Failure("an object needs a kind and a valid name to be saved", ExitCode.USAGE)
    if name != sheet.ref and sheet.ref in space.stored.objects:
        text = f"the YAML must define only {short(sheet.ref)}: kind and name cannot change"
        raise Failure(text, ExitCode.USAGE)
    content = await in_worker(finished, sheet, name, space.types)

    def saved(draft: Draft) -> Draft:
        mine = Edit(old=sheet.opened, new=content if name == sheet.ref else None)
        if (earlier := draft.edits.get(sheet.ref)) and mine.conflicts_with(earlier.new):
            raise _SavedMeanwhile(earlier.new)
        if name == sheet.ref:
            return draft.with_edits({name: mine})
        if draft.contents(space.stored).get(name, content) != content:
            raise Failure(f"{short(name)} exists already; choose another name", ExitCode.CONFLICT)
        return draft.with_edits({name: Edit(new=content), sheet.ref: Edit()})

    await space.change(saved)


async def _page(
    space: Workspace,
    sheet: Sheet,
    status: int = 200,
    theirs: Edit | None = None,
    failure: Failure | None = None,
) -> Response:
    name = await in_worker(name_of, sheet) or _UNNAMED
    edits = {one: edit for one, edit in space.edits.items() if one != sheet.ref}
    edits[name] = Edit(new=sheet.content)
    is_checked, problems = bool(sheet.ref or space.posted), list[SpecProblem]()
    if is_checked:
        whole = None if space.visit.caller.groups else space.stored
        problems += await in_worker(problems_of, edits, whole, space.types)
    problems += [SpecProblem(name, 0, 0, at, why, "E0105") for at, why in sheet.refused.items()]
    form = await in_worker(form_of, sheet.shown, space.types)
    data, is_behind = form.value if form else None, sheet.shown != sheet.content.text
    return space.page(
        "configure/editor.html",
        status,
        sheet=sheet,
        form=form,
        topic=topic_of(data),
        agent=value_at(data, ("spec", "agent")),
        kinds_for=partial(kinds_for, topic_of(data)),
        choices=in_specs({*space.contents, *map(str, space.specs.objects)}, space.networks),
        typed={at: one for at, one in space.posted.items() if is_behind or at in sheet.refused},
        is_checked=is_checked,
        problems=problems,
        errors=errors_by_field([one for one in problems if one.file == name], form),
        theirs=theirs,
        failure=failure,
    )


async def server_choices(space: Workspace) -> Response:
    """Serve the form suggestions that come from the servers, such as their disks.

    This is a separate request, so that no form waits for a slow server.
    """
    space.count_inquiry()
    scan = await scan_servers(space.connection, space.records.sessions)
    silent = sorted(space.applied.servers.keys() - scan.answers.keys())
    values = {"choices": scan.merged(), "answered": list(scan.answers), "silent": silent}
    return space.page("configure/choices.html", 200, **values)


async def agent_parameters(space: Workspace) -> Response:
    try:
        agent = agent_name(space.query("agent"))
    except ValueError:
        return Response()
    space.count_inquiry()
    answers = await ask_for_metadata(space.connection, [agent], space.records.sessions)
    known = [one.agents[agent] for one in answers.values() if agent in one.agents]
    found = {p.name: p.summary for one in known for p in one.parameters if not p.deprecated}
    return space.page(
        "configure/choices.html", choices={"parameter": found}, answered=(), silent=()
    )
