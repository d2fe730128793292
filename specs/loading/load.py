"""Turns YAML texts into a validated set of specs, and reports all errors with their positions.

Called by `clusterctl`, by the spec repository for stored texts, and for the agent's configuration.
"""

import json
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Any, TypeVar, cast

from pydantic import BaseModel, Field, ValidationError, create_model

from specs.catalogue import TypeCatalogue, TypeFamily, canonical_name, model_for
from specs.document import API_VERSION, Document
from specs.errors import MAX_PROBLEMS, SpecErrors, SpecProblem, nearest, suggestion
from specs.loading.empty_keys import empty_keys
from specs.loading.encoding import decode
from specs.loading.fields import path_text
from specs.loading.lists import json_objects, objects_in
from specs.loading.messages import described, problems_of
from specs.loading.parse_cache import ParseCache
from specs.loading.sources import MAX_FILE_BYTES, Source, read_sources
from specs.loading.yaml_text import Parsed, Path, Text, split
from specs.monitor import MonitorSpec
from specs.resource import ResourceSpec
from specs.script import Files, loading
from specs.server import Server
from specs.spec_set import KINDS, LoadedObject, ObjectRef, SpecSet

__all__ = [
    "LoadedObject",
    "ObjectRef",
    "Source",
    "SpecSet",
    "TypeCatalogue",
    "load",
    "load_one",
    "read_sources",
]

M = TypeVar("M", bound=BaseModel)
_FAMILIES: dict[str, TypeFamily] = {"Resource": "resource", "Monitor": "monitor"}
_CACHE = ParseCache()


class _AnyResource(ResourceSpec, extra="ignore"):
    """A placeholder for a resource type that is not installed.

    It allows the fields that all resources share to be checked anyway.
    """


class _AnyMonitor(MonitorSpec, extra="ignore"):
    """Stands in for a monitor type that is not installed."""


def load(
    sources: Sequence[Source], types: TypeCatalogue, warnings: list[SpecProblem] | None = None
) -> SpecSet:
    """Load all objects from `sources`, and return them as one set.

    The objects may be in any order and in any of the files. Raises `SpecErrors` with the problems
    of all sources. If no sources are given, the set is empty. Sources that contain no object at all
    are an error. Anything that the loader had to guess is reported in `warnings`.
    """
    loaded: dict[ObjectRef, LoadedObject] = {}
    problems: list[SpecProblem] = []
    for source, document in _all_documents(sources, problems, warnings):
        for item in _load_document(source, document, types, problems):
            first = loaded.setdefault(item.ref, item)
            if first is not item:
                message = f"{item.ref} is already defined in {first.source}:{first.line}"
                problems.append(item.problem(("metadata", "name"), message, "E0107"))
    _CACHE.trim(len(loaded))
    if sources and not loaded and not problems:
        names = ", ".join(source.name for source in sources[:5])
        problems.append(SpecProblem(names, 0, 0, "", "the input contains no object", "E0009"))
    if problems:
        order = {source.name: number for number, source in reversed(list(enumerate(sources)))}
        problems.sort(
            key=lambda problem: (order.get(problem.file, 0), problem.line, problem.column)
        )
        raise SpecErrors(*problems)
    return SpecSet.of(loaded.values())


def load_one(source: Source, model: type[M]) -> M:
    """Read a text with exactly one document, such as a configuration file, as `model`.

    Raises `SpecErrors` with all problems.
    """
    problems: list[SpecProblem] = []
    documents = list(_documents(source, problems))
    if len(documents) != 1 and not problems:
        message = f"expected one YAML document, found {len(documents)}"
        problems.append(SpecProblem(source.name, 0, 0, "", message, "E0009"))
    value: M | None = None
    for document in documents[:1]:
        parsed = _parse(source, document, problems)
        if not problems:
            files = Files(source.read)
            value = _validated(model, parsed.data, source.name, parsed, (), problems, files)
    if value is None or problems:
        raise SpecErrors(*problems)
    return value


def _all_documents(
    sources: Sequence[Source], problems: list[SpecProblem], warnings: list[SpecProblem] | None
) -> Iterator[tuple[Source, Text]]:
    """Yield all documents. This stops early after too many problems, because a wrong file can have
    one on each line."""
    for source in sources:
        for document in _documents(source, problems, warnings):
            if len(problems) > MAX_PROBLEMS:
                message = f"more than {MAX_PROBLEMS} problems; reading was stopped"
                problems.append(SpecProblem(source.name, document.line, 1, "", message, "E0010"))
                return
            yield source, document


def _documents(
    source: Source, problems: list[SpecProblem], warnings: list[SpecProblem] | None = None
) -> Iterator[Text]:
    if len(source.text) > MAX_FILE_BYTES:
        message = f"larger than {MAX_FILE_BYTES // 2**20} MiB"
        problems.append(SpecProblem(source.name, 0, 0, "", message, "E0002"))
        return
    try:
        text = decode(source, warnings)
    except SpecErrors as error:
        problems.extend(error.problems)
        return
    for document in split(text, stored=source.stored):
        yield from (document,) if source.stored else json_objects(document)


def _parse(source: Source, document: Text, problems: list[SpecProblem]) -> Parsed:
    parsed = _CACHE.parse(document, stored=source.stored)
    problems.extend(
        SpecProblem(source.name, at.line, at.column, path_text(at.path), at.message, at.code)
        for at in parsed.faults
    )
    return parsed


def _load_document(
    source: Source, document: Text, types: TypeCatalogue, problems: list[SpecProblem]
) -> Iterator[LoadedObject]:
    """Yield the objects in one document, which holds either a single object or a list.

    Invalid objects are left out, and their problems are added to `problems`.
    """
    before = len(problems)
    parsed = _parse(source, document, problems)
    if parsed.data is None:
        return
    for each, text in objects_in(parsed, document.text):
        item = _load_object(source, each, text, types, problems)
        if item is not None and len(problems) == before:
            yield item


def _load_object(
    source: Source, parsed: Parsed, text: str, types: TypeCatalogue, problems: list[SpecProblem]
) -> LoadedObject | None:
    """Return the object, or None after adding its problems to `problems`."""
    before, name, files = len(problems), source.name, Files(source.read)
    kind = _kind(name, parsed, problems)
    if kind is None:
        return None
    data = parsed.data
    model: type[Document] = KINDS[kind]
    if kind in _FAMILIES:
        model, data = _typed(name, kind, parsed, types, problems)
    value = _validated(model, data, name, parsed, (), problems, files)
    levels = _fence_levels(source, parsed, types, problems) if kind == Server.KIND else ()
    if isinstance(value, Server):
        value = _with_levels(value, levels)
    if value is not None and not source.stored:
        problems.extend(empty_keys(model, data, name, parsed))
    if value is None or len(problems) > before:
        return None
    line, _ = parsed.positions.value(())
    ref = ObjectRef(kind, value.metadata.name)
    return LoadedObject(ref, value, text, name, line, parsed.positions, files.texts)


def _problem(name: str, parsed: Parsed, path: Path, message: str, code: str) -> SpecProblem:
    line, column = parsed.positions.value(path)
    return SpecProblem(name, line, column, path_text(path), message, code)


def _kind(name: str, parsed: Parsed, problems: list[SpecProblem]) -> str | None:
    """Return the document's kind if apiVersion and kind are known."""
    data = parsed.data
    if not isinstance(data, dict):
        message = f"expected an object with apiVersion, kind and metadata, found {described(data)}"
        problems.append(_problem(name, parsed, (), message, "E0101"))
        return None
    before = len(problems)
    for key, known in (("apiVersion", (API_VERSION,)), ("kind", tuple(KINDS))):
        value = data.get(key)
        if key not in data:
            message = f"required, but missing{nearest(key, data)}"
            problems.append(_problem(name, parsed, (key,), message, "E0103"))
        elif not isinstance(value, str):
            message = f"expected text, found {described(value)}"
            problems.append(_problem(name, parsed, (key,), message, "E0104"))
        elif value not in known:
            message = f"unknown {key} {value[:60]!r}{suggestion(value, known)}"
            problems.append(_problem(name, parsed, (key,), message, "E0101"))
    return str(data["kind"]) if len(problems) == before else None


def _validated(
    model: type[M],
    data: Any,
    name: str,
    parsed: Parsed,
    prefix: Path,
    problems: list[SpecProblem],
    files: Files,
) -> M | None:
    try:
        # Strict JSON: a list is a tuple and text is an enum, but "4" is no number and 1 no truth.
        return model.model_validate_json(json.dumps(data), strict=True, context=loading(files))
    except ValidationError as error:
        problems.extend(
            problems_of(error, model, data, file=name, positions=parsed.positions, prefix=prefix)
        )
    except SystemExit:  # An extension's validator must not end the agent or a command.
        message = "a field validator of this type called sys.exit()"
        problems.append(_problem(name, parsed, prefix, message, "E0106"))
    return None


def _find_type(
    family: TypeFamily,
    given: Any,
    types: TypeCatalogue,
) -> tuple[type[BaseModel] | None, str]:
    """Return (model, "") for a known type, or (None, reason) otherwise.

    The reason is "" if the validation of the model will report the problem anyway.
    """
    if not isinstance(given, str):
        return None, ""
    model = model_for(types, family, given)
    if model is not None:
        return model, ""
    if problem := types.problem(family, given):
        return None, problem
    names = types.names(family)
    if not names:
        return None, f"unknown type {given[:60]!r}: no {family} types are installed"
    near = suggestion(given, names, "installed")
    return None, f"unknown {family} type {given[:60]!r}{near}"


@lru_cache(maxsize=256)
def document_of(kind: str, spec: Any) -> type[Document]:
    """Return a model class for a Resource or Monitor document whose `spec` has the given type.

    `spec` is the model of one type, or a union of such models.
    """
    base = KINDS[kind]
    common = base.model_fields["spec"]
    extra = common.json_schema_extra
    field: Any = (spec, Field(description=common.description, json_schema_extra=extra))
    return cast(type[Document], create_model(kind, __base__=base, __doc__=base.__doc__, spec=field))


def _typed(
    name: str, kind: str, parsed: Parsed, types: TypeCatalogue, problems: list[SpecProblem]
) -> tuple[type[Document], dict[str, Any]]:
    """Return the model of the document's type, and the data with the type's canonical name."""
    fallback = _AnyResource if kind == "Resource" else _AnyMonitor
    data = cast(dict[str, Any], parsed.data)
    spec = data.get("spec")
    given = spec.get("type") if isinstance(spec, dict) else None
    found, reason = _find_type(_FAMILIES[kind], given, types)
    if reason:
        problems.append(_problem(name, parsed, ("spec", "type"), reason, "E0106"))
    if found is None or not isinstance(spec, dict):
        return document_of(kind, fallback), data
    # A copy: an alias in the text may share the mapping with other places.
    named = {**spec, "type": canonical_name(found, str(given))}
    return document_of(kind, found), {**data, "spec": named}


def _fence_levels(
    source: Source, parsed: Parsed, types: TypeCatalogue, problems: list[SpecProblem]
) -> tuple[dict[str, Any], ...]:
    """Return a Server's fence levels, each validated by its type, with defaults filled in.

    The raw data is used, so that errors elsewhere in the document do not hide errors in the fence
    levels.
    """
    here = parsed.data
    for key in ("spec", "fencing", "levels"):
        here = here.get(key) if isinstance(here, dict) else None
    path: Path = ("spec", "fencing", "levels")
    return tuple(_fence_devices(source, parsed, here, path, types, problems))


def _fence_devices(
    source: Source,
    parsed: Parsed,
    given_devices: Any,
    path: Path,
    types: TypeCatalogue,
    problems: list[SpecProblem],
) -> list[dict[str, Any]]:
    """Return the validated entries of a list of fence devices. A type that combines several devices
    has such a list, too, in its field `devices`."""
    found, name = list[dict[str, Any]](), source.name
    for number, device in enumerate(given_devices if isinstance(given_devices, list) else ()):
        if not isinstance(device, dict):
            continue  # the model that has the list says so
        here: Path = (*path, number)
        given = device.get("type")
        model, reason = _find_type("fence", given, types)
        if model is None:
            installed = f"installed: {', '.join(types.names('fence')) or 'none'}"
            message = reason or f"expected a type as text, found {described(given)}; {installed}"
            problems.append(_problem(name, parsed, (*here, "type"), message, "E0106"))
            continue
        named = {**device, "type": canonical_name(model, str(given))}
        if "devices" in model.model_fields:
            before, below = len(problems), device.get("devices")
            parts = _fence_devices(source, parsed, below, (*here, "devices"), types, problems)
            if len(problems) > before:
                continue
            named |= {"devices": parts} if parts else {}
        value = _validated(model, named, name, parsed, here, problems, Files(None))
        if value is not None:
            if not source.stored:
                problems.extend(empty_keys(model, device, name, parsed, here))
            found.append(value.model_dump(mode="json", by_alias=True, exclude_none=True))
    return found


def _with_levels(server: Server, levels: tuple[dict[str, Any], ...]) -> Server:
    if server.spec.fencing is None:
        return server
    fencing = server.spec.fencing.model_copy(update={"levels": levels})
    return server.model_copy(update={"spec": server.spec.model_copy(update={"fencing": fencing})})
