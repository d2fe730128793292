"""Accepts reports from external monitors, for `event post` and `POST /events`."""

from dataclasses import dataclass, replace
from typing import Any, Literal, Self

from pydantic import Field, ValidationError, model_validator

from clusterctl.client.connection import Connection
from clusterctl.client.event_writer import EventWriter
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.text.table import clean
from clusterctl.views.cluster_state import ClusterState, parse_kinds, read_cluster_state
from reconciler.decide.records import EventRecord
from reconciler.decide.records.notices import PostedFailure
from reconciler.monitors.external import External
from reconciler.ports.store import Delete, Put
from specs.catalogue import TypeCatalogue
from specs.document import Model
from specs.errors import nearest
from specs.scalars import Name
from specs.spec_set import SpecSet


class Post(Model):
    """A report from an external monitor.

    If `monitor` is set, the report signals a failure to that monitor. With `clear`, it signals that
    the failure is over.
    """

    message: str = Field(default="", max_length=1000)
    severity: Literal["info", "warning", "error"] | None = None
    monitor: Name | None = None
    group: Name | None = None
    server: Name | None = None
    clear: bool = False

    @model_validator(mode="after")
    def _makes_sense(self) -> Self:
        if self.clear and self.monitor is None:
            raise ValueError("specify the monitor whose failure should be cleared")
        if not self.clear and not self.message.strip():
            raise ValueError("give a message that says what happened")
        if self.monitor is not None and (self.group or self.severity not in (None, "error")):
            raise ValueError(
                "a monitor event reports a failure of the monitor's target: omit severity and group"
            )
        return self


def parse_post(data: str | bytes) -> Post:
    """Parse an external monitor's report from JSON. Raises `Failure` (exit 2)."""
    try:
        return Post.model_validate_json(data, strict=True)
    except ValidationError as error:
        first = error.errors()[0]
        words = (*map(str, first["loc"]), first["msg"].removeprefix("Value error, "))
        raise Failure(clean(": ".join(words))[:300], ExitCode.USAGE) from None


@dataclass(frozen=True, slots=True)
class _Effect:
    """The object that an external report is about, and the records stored with its event."""

    target: str
    server: str | None
    writes: tuple[Put | Delete, ...] = ()


async def post(connection: Connection, types: TypeCatalogue, given: Post, who: str) -> EventRecord:
    """Store the event and its effect on a monitor. Raises `Failure` and `StoreError`."""
    cluster = await read_cluster_state(connection)
    named = {"Monitor": given.monitor, "Group": given.group, "Server": given.server}
    for kind, name in named.items():
        known = [ref.name for ref in cluster.refs(kind)]
        if name is not None and name not in known:
            text = f"there is no {kind.lower()}/{name}{nearest(name, known)}"
            raise Failure(text, ExitCode.USAGE, f"clusterctl get {kind.lower()}s")
    effect = _Effect(f"group/{given.group}" if given.group else "", given.server)
    if given.monitor is not None:
        effect = await _for_monitor(connection, cluster, types, given, who)
    if given.clear:
        event = "failure_cleared"
    elif given.monitor or given.severity == "error":
        event = "failure_posted"
    else:
        event = "warning_posted" if given.severity == "warning" else "message_posted"
    return await EventWriter(connection, effect.writes).emit(
        event,
        message=clean(given.message),
        who=who,
        monitor=given.monitor,
        target=effect.target,
        server=effect.server,
    )


def post_json(event: EventRecord) -> dict[str, Any]:
    """Return the JSON response to a posted report."""
    return {"id": event.id, "name": event.name, "fields": event.fields}


async def _for_monitor(
    connection: Connection, cluster: ClusterState, types: TypeCatalogue, given: Post, who: str
) -> _Effect:
    name, keys = given.monitor or "", connection.keys
    spec = _parse(cluster, types, "Monitor", name).monitors[name].spec
    if not isinstance(spec, External):
        text = f"monitor/{name} is of type {spec.type}; only type external accepts reports"
        raise Failure(text, ExitCode.USAGE, "clusterctl explain monitor/external")
    if given.clear:
        ended = Delete(keys.post(name, given.server or ""), prefix=given.server is None)
        return _Effect(spec.target, given.server, (ended,))
    server, epochs = _place(cluster, types, spec, given.server)
    if spec.servers is not None and server not in spec.servers:
        raise Failure(f"monitor/{name} does not run on {server}", ExitCode.REFUSED)
    failure = PostedFailure(message=clean(given.message), who=who, epochs=epochs)
    lease = (await connection.store.grant(spec.expires_after)).lease
    return _Effect(spec.target, server, (Put(keys.post(name, server), failure.to_bytes(), lease),))


def _place(
    cluster: ClusterState, types: TypeCatalogue, spec: External, server: str | None
) -> tuple[str, dict[str, int]]:
    """Return the server that a reported failure is about, and {group: epoch}.

    The mapping is empty unless the monitor is active only while a group runs.
    """
    if server is not None and spec.companion is None:
        return server, {}
    kind, _, group = (spec.companion or spec.target).partition("/")
    if not group:
        raise Failure(f"the monitor targets {spec.target}: specify a server", ExitCode.USAGE)
    if kind == "resource":
        group = _parse(cluster, types, "Resource", group).resources[group].spec.group
    view = cluster.group(group)
    if view.owner is None or server not in (None, view.owner):
        text = f"group/{group} does not run on {server or 'any server'}, so nothing was recorded"
        raise Failure(text, ExitCode.REFUSED, f"clusterctl describe group/{group}")
    return view.owner, {group: view.epoch} if spec.companion else {}


def _parse(cluster: ClusterState, types: TypeCatalogue, kind: str, name: str) -> SpecSet:
    """Parse the spec of only one object, because parsing thousands would take seconds."""
    ref = f"{kind}/{name}"
    only = replace(cluster.stored, objects={ref: cluster.stored.objects[ref]})
    return parse_kinds(only, (kind,), types)
