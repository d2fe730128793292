"""Shows the metadata of an OCF resource agent, for `explain`."""

import textwrap
from collections.abc import Iterator

from reconciler.decide.records.agent_metadata import AgentAction, AgentMetadata, AgentParameter
from specs.errors import SpecProblem, UnknownTopic, suggestion
from specs.scalars import format_duration

_WIDTH = 88


def explained_agent(agent: str, metadata: AgentMetadata, below: str = "") -> str:
    """Return the documentation of an OCF agent, or of one of its parameters.

    For an unknown parameter, raise `UnknownTopic` suggesting a similar name.
    """
    topic, name = f"resource/ocf:{agent}", below.removeprefix("spec.").removeprefix("parameters.")
    if not name:
        return "\n".join((topic, *_overview(metadata))) + "\n"
    parameter = metadata.parameter(name)
    if parameter is None:
        near = suggestion(name, [each.name for each in metadata.parameters])
        problem = SpecProblem(f"{topic}.{name}", 0, 0, "", f"unknown parameter{near}", "E0110")
        raise UnknownTopic(problem)
    return "\n".join((f"{topic}.{name}", *_parameter(parameter))) + "\n"


def _overview(metadata: AgentMetadata) -> Iterator[str]:
    yield from ("", *_wrapped(metadata.summary))
    for paragraph in metadata.text.split("\n\n"):
        yield from ("", *_wrapped(paragraph))
    yield from ("", "Parameters (spec.parameters):" if metadata.parameters else "No parameters.")
    for parameter in metadata.parameters:
        facts = _type(parameter)
        facts += ", required" if _required(parameter) else ""
        facts += f", default {parameter.default}" if parameter.default else ""
        text = f"  {parameter.name} <{facts}> {parameter.summary}"
        yield from textwrap.wrap(text, _WIDTH, subsequent_indent="      ", break_on_hyphens=False)
    yield from ("", "Actions, with their default timing, which the spec can override:")
    yield from (f"  {_action(each)}" for each in metadata.actions if each.name != "meta-data")


def _parameter(parameter: AgentParameter) -> Iterator[str]:
    for paragraph in (parameter.text or parameter.summary).split("\n\n"):
        yield from ("", *_wrapped(paragraph))
    rows = [("type", _type(parameter)), ("required", "yes" if _required(parameter) else "no")]
    rows.append(("default", parameter.default or "none"))
    rows.append(("change", "reloads it" if parameter.reloadable else "restarts the resource"))
    if parameter.deprecated:
        rows.append(("note", "this parameter is deprecated"))
    yield ""
    yield from (f"  {label:<9} {text}" for label, text in rows)


def _action(action: AgentAction) -> str:
    parts = [action.name, f"depth {action.depth}" if action.depth else ""]
    parts.append(f"within {format_duration(action.timeout_s)}" if action.timeout_s else "")
    parts.append(f"every {format_duration(action.interval_s)}" if action.interval_s else "")
    return " ".join(part for part in parts if part)


def _required(parameter: AgentParameter) -> bool:
    return parameter.required and not parameter.default


def _type(parameter: AgentParameter) -> str:
    words = {"string": "text", "integer": "whole number", "boolean": "true | false"}
    return " | ".join(parameter.choices) or words.get(parameter.kind, parameter.kind)


def _wrapped(text: str) -> list[str]:
    return textwrap.wrap(text, _WIDTH, break_on_hyphens=False)
