"""Collects the content of a report. Anything unavailable is noted, and collection continues."""

import json
import platform
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from importlib import metadata
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.logs import LogLine, fetch_logs
from clusterctl.views.cluster_state import ClusterState, read_cluster_state
from clusterctl.views.events import read_events
from clusterctl.views.group import iso
from clusterctl.views.health import cluster_health
from reconciler import __version__
from reconciler.adapters.linux.diagnostics import answers
from reconciler.config import DEFAULT_CONFIG, load_config
from reconciler.decide.records import EventRecord
from reconciler.decide.records.logs import MAX_LINES, LogBatch, LogQuery
from reconciler.diagnostics import events as event_file
from reconciler.ports.store import Denied, StoreError
from reconciler.spec_revisions import RepositoryError, StoredObject
from specs.errors import SpecErrors

EARLIER_REVISIONS = 10


@dataclass
class Material:
    """The content of a report, still with its secrets. `documents` are JSON, by file name."""

    cluster: str
    since: float
    until: float
    documents: dict[str, Any] = field(default_factory=dict)
    events: dict[str, EventRecord] = field(default_factory=dict)
    logs: list[LogLine] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)

    def query(self, **what: Any) -> LogQuery:
        return LogQuery(since_wall=self.since, until_wall=self.until, lines=MAX_LINES, **what)

    def add_events(self, lines: Iterable[str]) -> None:
        for line in lines:
            with suppress(ValueError):
                event = EventRecord.from_bytes(line.encode())
                self.events.setdefault(event.id, event)

    @contextmanager
    def trying(self, what: str) -> Iterator[None]:
        try:
            yield
        except (StoreError, RepositoryError, OSError) as error:
            self.missing.append(f"{what}: {error}")


def new_material(cluster: str, since: float, until: float) -> Material:
    """Return a new report that contains only the software versions of this machine."""
    found = Material(cluster, since, until)
    found.documents["versions.json"] = {
        "clusterctl": __version__,
        "python": platform.python_version(),
        "system": f"{platform.node()}: Linux {platform.release()} {platform.machine()}",
        "packages": {one.name: one.version for one in metadata.distributions()},
    }
    return found


async def collect_from(connection: Connection, found: Material) -> None:
    """Add the data from the store and the servers to the report `found`.

    Raises `StoreError` if the store cannot be read.
    """
    cluster = await read_cluster_state(connection)
    await _specs(connection, cluster, found)
    with found.trying("the state"):
        await _state(connection, cluster, found)
    await _servers(connection, cluster, found)


async def collect(cli: CliContext, since: float, until: float) -> Material:
    """Collect and return the content of a support report.

    Raises `StoreError` only if the store is unavailable and this machine is not a server of the
    cluster.
    """
    found = new_material(cli.settings().cluster, since, until)
    try:
        async with connected(cli) as connection:
            await collect_from(connection, found)
    except StoreError as error:
        if isinstance(error, Denied) or not await _this_server(found):
            raise
        found.missing.append(
            "data from the store and the other servers; run `clusterctl report` on each server: "
            f"{error}"
        )
    return found


async def _state(connection: Connection, cluster: ClusterState, found: Material) -> None:
    store, keys, records = connection.store, connection.keys, dict[str, Any]()
    agents = {name: session.version for name, session in cluster.records.sessions.items()}
    found.documents["versions.json"]["agents"] = agents
    health = cluster_health(cluster, await store.members())
    found.documents |= {"status.json": health.to_json(found.cluster), "records.json": records}
    for item in (*(await store.list(keys.run)).items, *(await store.list(keys.status)).items):
        try:
            records[item.key.removeprefix(keys.root)] = json.loads(item.value)
        except ValueError:
            found.missing.append(f"{item.key}: the record is damaged")
    for event in await read_events(connection):
        if found.since <= event.at_wall <= found.until:
            found.events[event.id] = event


async def _specs(connection: Connection, cluster: ClusterState, found: Material) -> None:
    """Add the current specs to the report, and the spec changes of the report's period."""
    current = cluster.stored.objects
    found.documents["specs/current.json"] = {ref: _data(one) for ref, one in current.items()}
    with found.trying("earlier specs"):
        history = sorted(await connection.repository.history(), key=lambda one: one.revision)
        found.documents["specs/history.json"] = [
            {"revision": r.revision, "time": iso(r.time), "author": r.author, "message": r.message}
            for r in history
        ]
        first = max((r.revision for r in history if r.time <= found.since), default=0)
        then = [r.revision for r in history if r.revision >= first and r.time <= found.until]
        if len(then) > EARLIER_REVISIONS:
            found.missing.append(f"specs before r{then[-EARLIER_REVISIONS]}: choose a shorter time")
        for number in sorted(set(then[-EARLIER_REVISIONS:]) - {cluster.revision}):
            objects = (await connection.repository.read(number)).objects
            found.documents[f"specs/r{number}.json"] = {
                ref: _data(objects[ref]) if ref in objects else None
                for ref in sorted({*objects, *current})
                if objects.get(ref) != current.get(ref)
            }


def _data(stored: StoredObject) -> Any:
    """Return an object as data.

    Comments are dropped, because secrets in them cannot be detected.
    """
    try:
        data = YAML(typ="base", pure=True).load(stored.text)
    except YAMLError:
        return "left out: this spec cannot be parsed, so its secrets cannot be removed"
    return {**data, "files": dict(stored.files)} if stored.files else data


async def _servers(connection: Connection, cluster: ClusterState, found: Material) -> None:
    servers = {ref.name for ref in cluster.refs("Server")}
    names = {ref.name for kind in ("Resource", "Monitor") for ref in cluster.refs(kind)}
    # One by one, so that a talkative service does not crowd out the agent.
    queries = {
        "events": found.query(topic="events"),
        "logs of the cluster": found.query(agent=True),
        "logs of resources": found.query(resources=tuple(sorted(names))),
    }
    for what, query in queries.items():
        with found.trying(what):
            logs = await fetch_logs(connection, servers, query)
            servers -= logs.silent
            for server, note in sorted(logs.notes.items()):
                found.missing.append(
                    f"{'files' if server in logs.silent else what} on {server}: {note}"
                )
            for server, count in Counter(line.server for line in logs.lines).items():
                if count >= MAX_LINES:
                    found.missing.append(f"{what} on {server}: lines before the last {count} lines")
            if query.topic == "events":
                found.add_events(line.text for line in logs.lines)
            else:
                found.logs += logs.lines


async def _this_server(found: Material) -> bool:
    """Add this server's local files to the report.

    Return False if it is not a server of the cluster.
    """
    try:
        config = load_config(DEFAULT_CONFIG)
    except SpecErrors:
        return False
    if config.cluster != found.cluster:
        return False
    with found.trying(f"files on {config.server}"):
        lines = event_file.read(config.state_directory, found.since, found.until)
        found.add_events(text for _, _, text in lines)
        # No logs of resources: without the specs, the secrets that they may print are unknown.
        async for answer in answers(config, found.query(agent=True), {}):
            batch = LogBatch.from_bytes(answer)
            found.logs += [LogLine(at, config.server, *rest) for at, *rest in batch.lines]
            found.missing += [f"logs on {config.server}: {batch.note}"] if batch.note else []
    return True
