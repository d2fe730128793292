"""Serves the Pacemaker-compatible tools, such as crm_attribute, that resource agents call.

Their attributes are kept in the store. `reconciler.crm_tools.commands` interprets each call.
"""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from reconciler import json_lines
from reconciler.crm_tools.commands import (
    CLUSTER,
    UNAVAILABLE,
    Answer,
    Call,
    Change,
    ClusterView,
    answer,
)
from reconciler.decide.records import Session
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.roles.tools import (
    instance_roles,
    is_member,
    is_unclean,
    may_only_score_itself,
    right_to_write,
)
from reconciler.decide.servers.membership import hears_majority, same_sessions, unreadable
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.owned_records import TIMEOUT_S, NotRead, read_record
from reconciler.loops.state import AgentState
from reconciler.ports.store import Put, StoreError, Transaction, Unchanged
from specs.instances import is_instance

TRIES = 5
REQUEST_TIMEOUT_S = 30.0  # from Python 3.12 on, an open connection delays the agent's stop


class CrmTools:
    """Answers the calls of tools such as crm_attribute, on a socket that only root can open.

    `fail` marks this server's instance of a resource as failed, and returns whether there is one.
    """

    def __init__(
        self, state: AgentState, path: Path, fail: Callable[[str, str], bool] = lambda *_: False
    ) -> None:
        self._state, self._path, self._fail = state, path, fail
        self._ignored: dict[str, dict[str, Change]] = {}

    async def run(self) -> None:
        """Listen on the socket and answer calls. Never returns."""
        self._path.unlink(missing_ok=True)
        server = await asyncio.start_unix_server(self._serve, self._path)
        self._path.chmod(0o600)
        async with server:
            await server.serve_forever()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                said = await json_lines.receive(reader)
            arguments = [str(each) for each in said["arguments"]]
            meta = {str(name): str(value) for name, value in dict(said.get("meta", {})).items()}
            call = Call(str(said["tool"]), arguments, str(said.get("resource", "")), meta)
            found = await self.answer(call)
            told = {"code": found.code, "output": found.output, "errors": found.errors}
            writer.write(json_lines.encode(told))
            await writer.drain()
        except (OSError, ValueError, KeyError, TypeError):
            pass  # the caller has gone, or is not one of our tools
        finally:
            writer.close()

    async def answer(self, call: Call) -> Answer:
        """Handle one call, and return its response once its change is stored."""
        if call.meta.get("notify") == "true":
            await self._read_attributes(call.resource)
        snapshot = self._state.snapshot()
        if snapshot is None:
            return _not_now(call, "this server has not read the cluster's specs yet")
        if not self._only_scores_itself(snapshot, call.resource):
            self._ignored.pop(call.resource, None)
        found = answer(call, self._view(snapshot, call.resource))
        if found.change is not None and self._ignores(snapshot, call.resource, found.change):
            return found
        if found.fails and not self._fail(
            call.resource, "its agent has banned it from this server"
        ):
            return _not_now(call, f"{call.resource} has no instance with a role on this server")
        if found.change is not None and (
            problem := await store_change(self._state, snapshot, call.resource, found.change)
        ):
            return _not_now(call, problem)
        return found

    def _only_scores_itself(self, snapshot: Snapshot, resource: str) -> bool:
        return resource in self._state.possible_rivals or may_only_score_itself(snapshot, resource)

    def _ignores(self, snapshot: Snapshot, resource: str, change: Change) -> bool:
        """Keep a score that the caller must not set on this server, for the caller to read back.

        A refusal would make agents retry without end, and so delay the demotion.
        """
        is_foreign = change.where != snapshot.me and change.name == f"master-{resource}"
        if not is_foreign or not self._only_scores_itself(snapshot, resource):
            return False
        self._ignored.setdefault(resource, {})[change.where] = change
        return True

    def _view(self, snapshot: Snapshot, resource: str) -> ClusterView:
        view = view_of(snapshot)
        attributes = dict(view.attributes)
        for server, change in self._ignored.get(resource, {}).items():
            known = {**attributes.get(server, {}), change.name: change.value}
            attributes[server] = {name: value for name, value in known.items() if value is not None}
        return replace(view, attributes=attributes)

    async def _read_attributes(self, resource: str) -> None:
        """Update the cached attributes: instances exchange values between two notifications."""
        state = self._state
        try:
            listing = await state.store.list(state.keys.attributes(""), timeout_s=TIMEOUT_S)
        except StoreError:  # the call is answered from the cache
            state.failed_attribute_reads[resource] += 1
            return
        for item in listing.items:
            state.cache.put(item.key, item, listing.revision)


async def store_change(state: AgentState, snapshot: Snapshot, resource: str, change: Change) -> str:
    """Store an attribute change. Return "" on success, or the reason for the failure."""
    if change.where != CLUSTER and change.where not in snapshot.specs.servers:
        return f"there is no server {change.where}"
    key = state.keys.attributes(change.where)
    for _ in range(TRIES):
        snapshot = state.snapshot() or snapshot
        if (rights := right_to_write(snapshot, resource)) is None:
            return "this server's instance has been deposed"
        if damage := unreadable(snapshot, state.keys.session(change.where)):
            return damage
        # With a stale session, the write would drop the transient attributes of the current boot.
        session = same_sessions(snapshot, state.keys, *{change.where} - {CLUSTER})
        try:
            revision, known = await read_record(state, key, Attributes)
            new = changed(known or Attributes(), change, _boot_of(snapshot, change.where))
            if new == known and (change.where == snapshot.me or await _are_current(state, session)):
                return ""
            value = new.model_copy(update={"nonce": state.nonce()}).to_bytes()
            compared = tuple(Unchanged(*each) for each in ((key, revision), *rights, *session))
            writes = Transaction(compared, (Put(key, value),), key)
            result = await state.store.commit(writes)
        except (NotRead, StoreError) as error:
            if isinstance(error, StoreError) or isinstance(error.__cause__, StoreError):
                state.failed_attribute_writes[resource] += 1
            return str(error)
        if result.succeeded:
            state.cache.apply_own(key, value, result.revision)
            return ""
        for name, item in result.found.items():
            state.cache.put(name, item, result.revision)
    state.failed_attribute_writes[resource] += 1
    return "other writers keep changing the same attributes"


async def _are_current(state: AgentState, sessions: tuple[tuple[str, int], ...]) -> bool:
    """Return whether the store holds each session key at its cached revision."""
    for key, cached in sessions:
        stored, _ = await read_record(state, key, Session)
        if stored != cached:
            return False
    return True


def view_of(snapshot: Snapshot) -> ClusterView:
    """Return the cluster state that tools such as crm_attribute show to resource agents."""
    servers = tuple(sorted(snapshot.specs.servers))
    return ClusterView(
        me=snapshot.me,
        servers=servers,
        online=tuple(s for s in servers if is_member(snapshot, s)),
        unclean=tuple(s for s in servers if is_unclean(snapshot, s)),
        has_quorum=hears_majority(snapshot),
        attributes={
            place: stored.record.in_boot(_boot_of(snapshot, place))
            for place, stored in snapshot.attributes.items()
        },
        owners={
            name: stored.record.owner
            for name, resource in snapshot.specs.resources.items()
            if (stored := snapshot.ownerships.get(resource.spec.group)) and stored.record.owner
            if not is_instance(name)
        },
        instances=instance_roles(snapshot),
    )


def changed(record: Attributes, change: Change, boot_id: str) -> Attributes:
    """Apply the change to the record, and drop attributes left by an earlier boot.

    A write for a server without a session must drop them too: `pgsql` marks such a replica as
    outdated, but does not lower its score.
    """
    passing = dict(record.passing) if record.boot_id == boot_id else {}
    kept = dict(record.kept)
    (kept if change.kept else passing).pop(change.name, None)
    if change.value is not None:
        (kept if change.kept else passing)[change.name] = change.value
    return record.model_copy(update={"boot_id": boot_id, "kept": kept, "passing": passing})


def _boot_of(snapshot: Snapshot, place: str) -> str:
    session = snapshot.sessions.get(place)
    return session.record.boot_id if session is not None else ""


def _not_now(call: Call, reason: str) -> Answer:
    return Answer(UNAVAILABLE, errors=f"{call.tool}: {reason}\n")
