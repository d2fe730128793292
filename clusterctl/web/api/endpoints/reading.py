"""The read-only API endpoints.

They return the same JSON as the commands `status`, `get`, `why`, `events` and `schema`.
"""

import asyncio
from typing import Any, Literal

from pydantic import Field, RootModel

from clusterctl.access.roles import Caller, NotFound, Role
from clusterctl.access.visibility import group_of
from clusterctl.client.objects import Ref, parse_kind, parse_ref
from clusterctl.render.rows import document
from clusterctl.views.cluster_state import ClusterState
from clusterctl.views.events import concerns, severity
from clusterctl.views.group import iso
from clusterctl.views.why import EXPLAINED_KINDS, explained
from clusterctl.web.api.actions import require_object
from clusterctl.web.api.endpoint import Endpoint
from clusterctl.web.api.live import View
from clusterctl.web.api.visit import Visit
from reconciler.decide.records import EventRecord
from specs.document import Model
from specs.schema import json_schema

_OPEN_FIELDS = ("type", "group", "target")
_OPEN_KINDS = ("Cluster", "ServerGroup", "Group", "Operation")


class Stale(Model):
    """The time since which the data may be out of date, and the reason."""

    since: str | None
    reason: str


class Seen(Model):
    """The fields that tell how up to date a response is.

    A watch can start from `storeRevision`. `stale` is null while the store has a quorum.
    """

    store_revision: int
    stale: Stale | None


class Status(Seen, extra="allow"):
    """The output of `clusterctl status -o json`. `state` is critical while the data is stale."""

    cluster: str
    state: Literal["ok", "degraded", "critical"]
    revision: int
    coordinator: str | None
    servers: list[dict[str, Any]]
    groups: list[dict[str, Any]]
    attention: list[dict[str, Any]]


class Object(Model):
    """An object as in `clusterctl get -o json`.

    `spec` is complete only for callers who may edit the object.
    """

    api_version: str
    kind: str
    metadata: dict[str, Any]
    spec: dict[str, Any]
    status: dict[str, Any]


class OneObject(Object, Seen):
    """One object. Callers who may edit it also get its `yaml` and script `files`, as applied."""

    yaml: str | None = None
    files: dict[str, str] | None = None


class Objects(Seen):
    items: list[Object]


class Explanation(Seen, extra="allow"):
    """The explanation of an object's state, as printed by `clusterctl why -o json`."""


class Event(Model):
    id: str
    name: str
    severity: str
    server: str
    at: str | None
    fields: dict[str, Any]


class Events(Seen):
    items: list[Event]


class EventQuery(Model):
    about: str = Field(default="", examples=["group/web"])
    limit: int = Field(default=1000, ge=1, le=100_000)


class Waiting(Model):
    wait: float = Field(default=0, ge=0, le=60, description="Seconds to wait for completion.")


class JsonSchema(RootModel[dict[str, Any]]):
    pass


def seen(view: View) -> dict[str, Any]:
    stale = {"since": iso(view.stale_since), "reason": view.stale_reason}
    return {"storeRevision": view.revision, "stale": None if view.stale_since is None else stale}


def object_json(caller: Caller, cluster: ClusterState, ref: Ref) -> dict[str, Any]:
    """Return an object as JSON, with only the fields that the caller may see.

    Commands, variables and scripts often contain confidential values.
    """
    found = document(cluster, ref)
    if ref.kind in _OPEN_KINDS or caller.may(Role.EDITOR, group_of(cluster.specs, ref.short)):
        return found
    return {**found, "spec": {k: v for k, v in found["spec"].items() if k in _OPEN_FIELDS}}


def event_of(record: EventRecord) -> Event:
    fields = record.model_dump(include={"id", "name", "server", "fields"})
    return Event(**fields, severity=severity(record), at=iso(record.at_wall))


async def get_status(visit: Visit) -> Status:
    """Show the status of the whole cluster, including its current problems."""
    view, name = await visit.view(), visit.connection.settings.cluster
    worse: dict[str, Any] = {} if view.stale_since is None else {"state": "critical"}
    return view.memo(Status, lambda: Status(**view.health.to_json(name) | seen(view) | worse))


async def list_objects(visit: Visit, kind: str) -> Objects:
    """List the objects of a kind, such as groups, servers or operations."""
    view = await visit.view()
    refs = view.cluster.refs(parse_kind(kind))
    items = [Object(**object_json(visit.caller, view.cluster, ref)) for ref in refs]
    return Objects(items=items, **seen(view))


async def get_object(visit: Visit, kind: str, name: str) -> OneObject:
    """Show one object."""
    view, ref = await visit.view(), Ref(parse_kind(kind), name)
    require_object(view.cluster, ref)
    found = object_json(visit.caller, view.cluster, ref) | seen(view)
    stored = view.cluster.stored.objects.get(str(ref))
    if stored is not None and visit.may(Role.EDITOR, group_of(view.cluster.specs, ref.short)):
        found |= {"yaml": stored.text, "files": stored.files}
    return OneObject(**found)


async def explain_object(visit: Visit, kind: str, name: str) -> Explanation:
    """Explain the state of a group, resource, server or monitor."""
    view, ref = await visit.view(), Ref(parse_kind(kind), name)
    require_object(view.cluster, ref)
    if ref.kind not in EXPLAINED_KINDS:
        raise NotFound(f"{ref.short} has no runtime state to explain")
    return Explanation(**explained(ref, view.cluster, list(view.events)).to_json() | seen(view))


async def get_operation(visit: Visit, name: str, query: Waiting) -> OneObject:
    """Show an operation, optionally after waiting for it to finish."""

    def is_known(view: View) -> bool:
        return name in view.seen_by(visit.caller).cluster.records.operations

    def has_ended(view: View) -> bool:
        return not is_known(view) or not view.cluster.records.operations[name].is_open

    await visit.view()
    await visit.site.live.until(is_known, min(query.wait, 0.5))  # another server may have taken it
    await visit.site.live.until(has_ended, query.wait)
    return await get_object(visit, "operation", name)


async def list_events(visit: Visit, query: EventQuery) -> Events:
    """List the most recent events in chronological order."""
    view, ref = await visit.view(), parse_ref(query.about) if query.about else None
    found = [one for one in view.events if ref is None or concerns(one, ref.kind, ref.name)]
    return Events(items=list(map(event_of, found[-query.limit :])), **seen(view))


async def get_schema(visit: Visit, kind: str) -> JsonSchema:
    """Show the JSON Schema of the specs of a kind."""
    return JsonSchema(await asyncio.to_thread(json_schema, parse_kind(kind), visit.types))


ENDPOINTS = (
    Endpoint("GET", "/status", get_status),
    Endpoint("GET", "/objects/{kind}", list_objects),
    Endpoint("GET", "/objects/{kind}/{name}", get_object),
    Endpoint("GET", "/objects/{kind}/{name}/why", explain_object),
    Endpoint("GET", "/operations/{name}", get_operation),
    Endpoint("GET", "/events", list_events),
    Endpoint("GET", "/schemas/{kind}", get_schema),
)
