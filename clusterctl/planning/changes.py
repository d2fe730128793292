"""Describes a proposed change of the specs, and which affected objects are still in use."""

from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.views.group import GroupView, ResourceView, group_view
from clusterctl.views.server import server_view
from clusterctl.views.stored import StoredRecords
from clusterctl.views.withheld import retried_on
from reconciler.repository import Conflict, StoredSet
from specs.diff import ObjectChange
from specs.errors import SpecProblem
from specs.instances import ONCE
from specs.rules.timing_rules import timing_sums
from specs.spec_set import ObjectRef, SpecSet

TRIES = 5
MARKS = {"added": "+", "removed": "-", "changed": "~"}
_STOPPABLE = ("Group", "Resource")

Result = TypeVar("Result")


async def on_newest(change: Callable[[], Awaitable[Result]]) -> Result:
    """Run a read, validate and store cycle on the specs.

    Retry it on the new revision if somebody else applied a change in between.
    """
    for tries in range(1, TRIES + 1):
        try:
            return await change()
        except Conflict as error:
            if error.owned or tries == TRIES:
                raise
    raise AssertionError("unreachable")


@dataclass(frozen=True)
class Proposal:
    """A proposed change of the specs: `texts` are written, `removed` are deleted, `new` is the
    resulting set."""

    stored: StoredSet
    old: SpecSet
    new: SpecSet
    texts: dict[str, str]
    removed: frozenset[ObjectRef]
    changes: tuple[ObjectChange, ...]
    warnings: tuple[SpecProblem, ...]

    @property
    def leaving(self) -> frozenset[ObjectRef]:
        """Return the objects that are removed, and the resources that move to another group.

        Such a resource is included because its new group could start it elsewhere before its old
        group has stopped it.
        """
        moved = {
            ObjectRef("Resource", name)
            for name, resource in self.old.resources.items()
            if name in self.new.resources
            and self.new.resources[name].spec.group != resource.spec.group
        }
        return self.removed | moved

    @property
    def files(self) -> dict[str, Mapping[str, str]]:
        """Map each written object to the files that its spec refers to, as {file name: content}."""
        return {str(ref): o.files for ref, o in self.new.objects.items() if str(ref) in self.texts}

    @property
    def nothing(self) -> bool:
        return not self.texts and not self.removed

    @property
    def timing(self) -> tuple[str, ...]:
        """Return the timing inequalities as text lines, if the Cluster spec changes."""
        if not any(change.ref.kind == "Cluster" for change in self.changes):
            return ()
        if self.new.cluster is None:
            return ()
        watchdogs = (server.spec.watchdog for server in self.new.servers.values())
        longest = max((each.timeout for each in watchdogs if each), default=0.0)
        return timing_sums(self.new.cluster.spec.timing.resolved(), longest)

    def affects(self, resource: str) -> bool:
        """Return whether the change modifies this resource, or lets it run on another server."""
        group = self.new.resources[resource].spec.group
        if f"Resource/{resource}" in self.texts or group not in self.old.groups:
            return True
        return not set(self.new.eligible_servers(group)) <= set(self.old.eligible_servers(group))

    def word(self, ref: ObjectRef) -> str:
        """Return one word for what the change does to an object in the files."""
        if str(ref) not in self.texts:
            return "unchanged"
        if ref not in self.old.objects:
            return "created"
        return "configured"


def missing_in(given: SpecSet, stored: StoredSet, sources: Collection[str]) -> list[ObjectRef]:
    """Return the stored objects of these sources that are missing from the given files.

    The Cluster and the Servers are created at installation. They count as missing only if the files
    contain at least one Cluster or Server.
    """
    installed = ("Cluster", "Server")
    has_site = any(ref.kind in installed for ref in given.objects)
    own = (ObjectRef.parse(name) for name, item in stored.objects.items() if item.source in sources)
    return [r for r in own if r not in given.objects and (has_site or r.kind not in installed)]


def override_command(name: str) -> str:
    return f"clusterctl override {name} --for 4h --reason TEXT"


def short(ref: ObjectRef | str) -> str:
    """Return `Group/web` as people type it: `group/web`."""
    kind, _, rest = str(ref).partition("/")
    return f"{kind.lower()}/{rest}"


def guard_removals(
    proposal: Proposal,
    records: StoredRecords,
    *,
    at_most_half: bool = False,
    stopping: bool = False,
) -> None:
    """Raise `Failure` (5) if an object that would be removed, or leave its group, is still running.

    With `at_most_half`, also refuse to remove more than half of all objects at once. `stopping`
    means that the caller first stops everything in `stops_needed`.
    """
    refusals: list[tuple[str, str]] = []
    for ref in sorted(proposal.leaving):
        refusal = _still_used(ref, proposal, records)
        if refusal is not None and not (stopping and _can_stop(ref, proposal)):
            refusals.append(refusal)
    if refusals:
        lines = "\n".join(f"refused: {text}" for text, _ in refusals)
        raise Failure(lines, ExitCode.REFUSED, refusals[0][1])
    if at_most_half:
        guard_half(proposal)


def _can_stop(ref: ObjectRef, proposal: Proposal) -> bool:
    """Return whether `--stop` applies. Instances stop only with their whole group."""
    if ref.kind == "Resource":
        spec = proposal.old.resources[ref.name].spec
        return spec.runs == ONCE or spec.group not in proposal.new.groups
    return ref.kind in _STOPPABLE


def guard_half(
    proposal: Proposal, how: str = "check with clusterctl diff --prune, then add --yes"
) -> None:
    """Raise `Failure` (5) if more than half of all objects would be removed."""
    if len(proposal.removed) * 2 > len(proposal.old.objects):
        raise Failure(
            f"refused: this removes {len(proposal.removed)} of {len(proposal.old.objects)} objects",
            ExitCode.REFUSED,
            how,
        )


def stops_needed(proposal: Proposal, records: StoredRecords) -> tuple[ObjectRef, ...]:
    """Return the groups and the individual resources that must stop before the change."""
    leaving = sorted(ref for ref in proposal.leaving if _can_stop(ref, proposal))
    used = [ref for ref in leaving if _still_used(ref, proposal, records)]
    groups = {ref.name for ref in used if ref.kind == "Group"}
    return tuple(
        ref
        for ref in used
        if ref.kind == "Group" or proposal.old.resources[ref.name].spec.group not in groups
    )


def refuse_running_group(ref: ObjectRef, records: StoredRecords) -> None:
    """Raise `Failure` if the object is a running group.

    This is checked before references to the group, because it is the more important error.
    """
    running = _running_group(ref, records)
    if running is not None:
        raise Failure(f"refused: {running[0]}", ExitCode.REFUSED, running[1])


def _running_group(ref: ObjectRef, records: StoredRecords) -> tuple[str, str] | None:
    if ref.kind != "Group":
        return None
    view = group_view(ref.name, records)
    if view.owner is None:
        return _running_instances(view, ref.short, view.resources)
    return f"group/{ref.name} is {view.phase} on {view.owner}", f"clusterctl stop group/{ref.name}"


def _running_instances(
    group: GroupView, subject: str, resources: Sequence[ResourceView]
) -> tuple[str, str] | None:
    servers = sorted({server for one in resources for server in one.active_on or ()})
    text = f"{subject} is active on {', '.join(servers)}"
    return (text, f"clusterctl stop group/{group.name}") if servers else None


def _still_used(
    ref: ObjectRef, proposal: Proposal, records: StoredRecords
) -> tuple[str, str] | None:
    """Return (message, suggested command) if the object is still in use on a server.

    Otherwise return None.
    """
    if ref.kind == "Group":
        return _running_group(ref, records)
    if ref.kind == "Server":
        server = server_view(ref.name, records)
        if server.groups:
            text = f"server/{ref.name} owns {', '.join(server.groups)}"
            return text, f"clusterctl move {server.groups[0]}"
        if server.state == "online":
            text = f"server/{ref.name} is online"
            return text, f"stop its agent first: systemctl stop clusterctl-agent on {ref.name}"
    if ref.kind == "Resource":
        return _resource_used(ref, proposal, records)
    return None


def _resource_used(
    ref: ObjectRef, proposal: Proposal, records: StoredRecords
) -> tuple[str, str] | None:
    resource = proposal.old.resources[ref.name]
    view = group_view(resource.spec.group, records, [(ref.name, resource.spec.type)])
    if cloned := [r for r in view.resources if r.name == ref.name and r.active_on is not None]:
        return _running_instances(view, ref.short, cloned)
    state = next((r.state for r in view.resources if r.name == ref.name), "unknown")
    if view.owner is None:
        return None
    is_retried = retried_on(records, view.name, ref.name) is not None
    if is_retried and ref.name in proposal.new.resources:
        state = "starting"  # its new group would start it before its stop has succeeded here
    elif state == "inactive" or (view.live and is_retried):
        return None  # taking back a newcomer that never came up disturbs nobody
    text = f"resource/{ref.name} is {state} on {view.owner} (group/{view.name} is {view.phase})"
    return text, f"clusterctl stop resource/{ref.name}"


def change_lines(changes: Sequence[ObjectChange]) -> list[tuple[str, str]]:
    """Return the lines of a diff as (mark, text).

    Each object has a line marked `+`, `-` or `~`, followed by lines for its fields.
    """
    lines = []
    for change in changes:
        mark = MARKS[change.kind]
        lines.append((mark, f"{mark} {change.ref.kind.lower()}/{change.ref.name}"))
        for field in change.fields:
            old, new = (_without_secrets(field.path, one) for one in (field.old, field.new))
            effect = "" if field.impact == "none" else f"   (interrupts the {field.impact})"
            if _is_long(field.old) and _is_long(field.new):
                lines.append(("~", f"    ~ {field.path}:{effect}"))
                lines.extend(_text_lines(old, new))
            elif field.old is None:
                lines.append(("+", f"    + {field.path}: {shown(new)}{effect}"))
            elif field.new is None:
                lines.append(("-", f"    - {field.path}: {shown(old)}{effect}"))
            else:
                text = f"    ~ {field.path}: {shown(old)} → {shown(new)}{effect}"
                lines.append(("~", text))
    return lines


def _without_secrets(path: str, value: Any) -> Any:
    """Return a field's value with secrets hidden, because pipelines log the output."""
    from clusterctl.text.redact import Redactor

    return Redactor().clean(value, "", path.rpartition(".")[2])


def _is_long(value: object) -> bool:
    return isinstance(value, str) and "\n" in value


def _text_lines(old: str, new: str) -> Iterator[tuple[str, str]]:
    """Yield the lines of a text that change, with one line of context."""
    from difflib import unified_diff

    pieces = list(unified_diff(old.splitlines(), new.splitlines(), lineterm="", n=1))[2:]
    for piece in pieces:
        mark = piece[:1] if piece[:1] in ("+", "-") else "~"
        yield mark, f"        {piece}"


def shown(value: object) -> str:
    """Format a field's value as a single line for a diff."""
    import json

    if isinstance(value, str) and "\n" in value:
        return f"{value.partition(chr(10))[0]} … ({len(value.splitlines())} lines)"
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


def changes_json(changes: Sequence[ObjectChange]) -> list[dict[str, object]]:
    """Return the JSON document of `diff -o json`."""
    return [
        {
            "object": f"{change.ref.kind.lower()}/{change.ref.name}",
            "change": change.kind,
            "impact": change.impact,
            "fields": [
                {
                    "path": f.path,
                    "old": _without_secrets(f.path, f.old),
                    "new": _without_secrets(f.path, f.new),
                    "impact": f.impact,
                }
                for f in change.fields
            ],
        }
        for change in changes
    ]
