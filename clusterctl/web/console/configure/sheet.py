"""Builds the object editor's state from a posted form, for both drafts and spec folders."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from pydantic import ValidationError

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import no_such, parse_ref, refs_of
from clusterctl.planning.edits import Content, Edit, ended
from clusterctl.web.console.configure.checks import load_edits
from clusterctl.web.console.configure.form import (
    Field,
    Posted,
    addable,
    blank,
    filled,
    form_of,
    topic_of,
)
from clusterctl.web.console.configure.writing import value_at
from specs.editing.text_edit import data_of
from specs.errors import Severity, SpecProblem, nearest
from specs.loading.load import TypeCatalogue
from specs.scalars import parse_name


@dataclass(frozen=True)
class Sheet:
    """The editor's state.

    `ref` is "" for a new object. `refused` maps fields to the reason why their values are not in
    the text.
    """

    ref: str
    opened: Content | None
    content: Content
    shown: str
    refused: Mapping[str, str] = field(default_factory=dict)


def opened_sheet(
    contents: Mapping[str, Content], ref: str, query: Mapping[str, str], types: TypeCatalogue
) -> Sheet:
    if ref in contents:
        return Sheet(ref, contents[ref], contents[ref], contents[ref].text)
    if ref:
        raise no_such(parse_ref(ref), refs_of(contents))
    topic, known = query.get("topic", ""), addable(types)
    if topic not in known:
        raise Failure(f"unknown topic{nearest(topic, known)}", ExitCode.USAGE)
    given = {key: query.get(key, "") for key in ("group", "target")}
    text = blank(topic, query.get("name", ""), **given)
    return Sheet("", None, Content(text=text), text)


def received_sheet(posted: Posted, ref: str, types: TypeCatalogue) -> Sheet:
    def value(name: str) -> str:
        return posted.get(name, ("",))[0]

    try:
        opened = Content.model_validate_json(said) if (said := value("opened")) else None
    except ValidationError:
        raise Failure("the form data is invalid; reload the page", ExitCode.USAGE) from None
    text, shown, refused = value("text"), value("shown"), dict[str, str]()
    # While the YAML cannot be read, the form stays as it is, with what was typed into it.
    if form := form_of(shown, types):
        if topic_of(data_of(text)):
            text, refused = filled(text, form, posted)
        elif filled(shown, form, posted) != (shown, {}):
            refused = {"": "the form values cannot be saved until the YAML is corrected"}
    names = (one for one in (opened.files if opened else ()) if _is_below(one))
    content = Content(text=text, files={name: value(f"file:{name}") for name in names})
    return Sheet(ref, opened, content, text if form_of(text, types) else shown, refused)


def _is_below(path: str) -> bool:
    return bool(path) and not path.startswith("/") and ".." not in PurePosixPath(path).parts


def name_of(sheet: Sheet) -> str:
    """Return the object's name from the YAML text, or else the name under which it was opened."""
    data = data_of(sheet.content.text)
    try:
        name = parse_name(str(value_at(data, ("metadata", "name")) or ""))
    except ValueError:
        return sheet.ref
    return f"{data['kind']}/{name}" if topic_of(data) else sheet.ref


def finished(sheet: Sheet, name: str, types: TypeCatalogue) -> Content:
    """Return the edited content as it would be stored, with its original line endings."""
    text, before = sheet.content.text, sheet.opened.text if sheet.opened else ""
    if text == before.replace("\r\n", "\n"):
        text = before
    else:
        text = ended(text).replace("\n", "\r\n" if "\r\n" in before else "\n")
    content = Content(text=text, files=sheet.content.files)
    valid, _ = load_edits({name: Edit(new=content)}, types)
    return Content.of(next(iter(valid.objects.values()), None)) or content


def errors_by_field(problems: Sequence[SpecProblem], form: Field | None) -> dict[str, list[str]]:
    """Map each error to the innermost form field that contains its path."""
    names, found = {one.name for one in form.walk()} if form else set(), dict[str, list[str]]()
    for problem in problems:
        holders = [n for n in names if f"{problem.path}.".startswith((f"{n}.", f"{n}["))]
        if holders and problem.severity is Severity.ERROR:
            found.setdefault(max(holders, key=len), []).append(problem.message)
    return found
