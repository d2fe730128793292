"""The page of one object: its form beside its YAML.

The page carries all of its state, so any server can answer the next request: `opened` is the object
as it was when the page was opened, and `shown` the text from which the form was made.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import PurePosixPath

from pydantic import ValidationError
from starlette.responses import Response

from clusterctl.client.agent_inquiry import ask_for_metadata
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import no_such, parse_ref, refs_of
from clusterctl.planning.changes import short
from clusterctl.planning.edits import Content, Edit, ended
from clusterctl.web.console.configure.checks import load_edits, problems_of
from clusterctl.web.console.configure.choices import in_specs, kinds_for, scan_servers
from clusterctl.web.console.configure.draft import Draft
from clusterctl.web.console.configure.form import Field, addable, blank, filled, form_of, topic_of
from clusterctl.web.console.configure.worker import in_worker
from clusterctl.web.console.configure.workspace import Workspace
from clusterctl.web.console.configure.writing import value_at
from reconciler.agent_metadata import agent_name
from specs.editing.text_edit import data_of
from specs.errors import Severity, SpecProblem, nearest
from specs.scalars import parse_name

_UNNAMED = "YAML"


@dataclass(frozen=True)
class _Sheet:
    """What the page holds. `ref` is "" for a new object. `refused` maps fields to the reason why
    their values are not in the text."""

    ref: str
    opened: Content | None
    content: Content
    shown: str
    refused: Mapping[str, str] = field(default_factory=dict)


class _SavedMeanwhile(Exception):
    """Another window has saved the object into the same draft."""

    def __init__(self, content: Content | None) -> None:
        self.content = content


async def edit(space: Workspace) -> Response:
    given = space.request.path_params.get("ref")
    ref = str(parse_ref(given)) if given else ""
    if not space.posted:
        return await _page(space, _opened(space, ref))
    sheet = await in_worker(_received, space, ref)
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


def _opened(space: Workspace, ref: str) -> _Sheet:
    if ref in space.contents:
        return _Sheet(ref, space.contents[ref], space.contents[ref], space.contents[ref].text)
    if ref:
        raise no_such(parse_ref(ref), refs_of(space.contents))
    topic, known = space.query("topic"), addable(space.types)
    if topic not in known:
        raise Failure(f"unknown topic{nearest(topic, known)}", ExitCode.USAGE)
    given = {key: space.query(key) for key in ("group", "target")}
    text = blank(topic, space.query("name"), **given)
    return _Sheet("", None, Content(text=text), text)


def _received(space: Workspace, ref: str) -> _Sheet:
    try:
        opened = Content.model_validate_json(said) if (said := space.value("opened")) else None
    except ValidationError:
        raise Failure("the form is damaged; open the page again", ExitCode.USAGE) from None
    text, shown, refused = space.value("text"), space.value("shown"), dict[str, str]()
    # While the YAML cannot be read, the form stays as it is, with what was typed into it.
    if form := form_of(shown, space.types):
        if topic_of(data_of(text)):
            text, refused = filled(text, form, space.posted)
        elif filled(shown, form, space.posted) != (shown, {}):
            refused = {"": "the form cannot be written into this YAML; correct the YAML first"}
    names = (one for one in (opened.files if opened else ()) if _is_below(one))
    content = Content(text=text, files={name: space.value(f"file:{name}") for name in names})
    return _Sheet(ref, opened, content, text if form_of(text, space.types) else shown, refused)


def _is_below(path: str) -> bool:
    return bool(path) and not path.startswith("/") and ".." not in PurePosixPath(path).parts


def _named(sheet: _Sheet) -> str:
    """Return the object that the text names; if it names none, the one that was opened."""
    data = data_of(sheet.content.text)
    try:
        name = parse_name(str(value_at(data, ("metadata", "name")) or ""))
    except ValueError:
        return sheet.ref
    return f"{data['kind']}/{name}" if topic_of(data) else sheet.ref


def _finished(space: Workspace, sheet: _Sheet, name: str) -> Content:
    """Return the content as it would be stored, with the line ends that it had."""
    text, before = sheet.content.text, sheet.opened.text if sheet.opened else ""
    if text == before.replace("\r\n", "\n"):
        text = before
    else:
        text = ended(text).replace("\n", "\r\n" if "\r\n" in before else "\n")
    content = Content(text=text, files=sheet.content.files)
    valid, _ = load_edits({name: Edit(new=content)}, space.types)
    return Content.of(next(iter(valid.objects.values()), None)) or content


async def _save(space: Workspace, sheet: _Sheet) -> None:
    name = await in_worker(_named, sheet)
    if not name:
        raise Failure("an object needs a kind and a valid name to be saved", ExitCode.USAGE)
    if name != sheet.ref and sheet.ref in space.stored.objects:
        text = (
            f"the result must be {short(sheet.ref)} and nothing else: kind and name cannot change"
        )
        raise Failure(text, ExitCode.USAGE)
    content = await in_worker(_finished, space, sheet, name)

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
    sheet: _Sheet,
    status: int = 200,
    theirs: Edit | None = None,
    failure: Failure | None = None,
) -> Response:
    name = await in_worker(_named, sheet) or _UNNAMED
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
        errors=_by_field([one for one in problems if one.file == name], form),
        theirs=theirs,
        failure=failure,
    )


def _by_field(problems: Sequence[SpecProblem], form: Field | None) -> dict[str, list[str]]:
    """Put each error beside the innermost field that holds its place."""
    names, found = {one.name for one in form.walk()} if form else set(), dict[str, list[str]]()
    for problem in problems:
        holders = [n for n in names if f"{problem.path}.".startswith((f"{n}.", f"{n}["))]
        if holders and problem.severity is Severity.ERROR:
            found.setdefault(max(holders, key=len), []).append(problem.message)
    return found


async def server_choices(space: Workspace) -> Response:
    """Answer a request of its own, so that no form waits for a slow server."""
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
