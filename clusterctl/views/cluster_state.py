"""Reads the cluster state for one command: the spec names and texts, and all runtime records.

Specs are parsed only if a command needs their fields; names come from the manifest.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable
from dataclasses import dataclass, replace
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any

from clusterctl.client.connection import Connection, discover_types
from clusterctl.client.objects import Ref
from clusterctl.client.watches import close, tell_silence
from clusterctl.views.group import GroupView, group_view
from clusterctl.views.monitor import MonitorView, monitor_view
from clusterctl.views.server import ServerView, server_view
from clusterctl.views.stored import StoredRecords, read_records
from clusterctl.views.votes import has_spare
from reconciler.decide.actions import Advice
from reconciler.ports.store import Listing
from specs.errors import SpecError
from specs.instances import is_instance

if TYPE_CHECKING:
    from clusterctl.views.pair import Protection
    from reconciler.repository import HeadInfo, StoredSet
    from specs.loading.load import TypeCatalogue
    from specs.spec_set import SpecSet

_installed_types = cache(discover_types)


@dataclass(frozen=True)
class ClusterState:
    """A snapshot of the cluster.

    `specs` is None unless parsed specs were requested. `stored` has revision 0 before the first
    apply.
    """

    stored: "StoredSet"
    records: StoredRecords
    wall: float
    specs: "SpecSet | None" = None

    @property
    def revision(self) -> int:
        return self.stored.revision

    def refs(self, kind: str) -> list[Ref]:
        """Return the objects of a kind, sorted by name."""
        if kind == "Operation":
            return [Ref(kind, name) for name in sorted(self.records.operations)]
        found = {Ref.parse(name) for name in self.stored.objects}
        if kind == "Group":
            found |= {Ref(kind, name) for name in self._derived}
        return sorted(ref for ref in found if ref.kind == kind)

    @cached_property
    def _derived(self) -> dict[str, str]:
        """Map each group generated for the secondary of a hybrid disk to its original group."""
        return {
            name: record.follows
            for name, record in self.records.groups.items()
            if f"Group/{record.follows}" in self.stored.objects and not is_instance(name)
        }

    @cached_property
    def pair(self) -> "Protection | None":
        """Return how far a cluster of two servers is protected. Only then are specs parsed."""
        is_paired = has_spare(self.records)
        if not is_paired and len(self.refs("Server")) != 2:
            return None
        from clusterctl.views.pair import PairState, Protection, protection

        kinds = ("Server",) if is_paired else ("Server", "Group")
        specs = self.specs
        if specs is None or not specs.servers or not (is_paired or specs.groups):
            try:
                specs = parse_kinds(self.stored, kinds, _installed_types())
            except SpecError:
                text = "this installation cannot read the specs, so the pair was not checked"
                return Protection(PairState.UNPROTECTED, Advice(text, "clusterctl version --all"))
        return protection(specs, self.records)

    def exists(self, ref: Ref) -> bool:
        return ref in self.refs(ref.kind)

    def text(self, ref: Ref) -> str:
        """Return the object's YAML exactly as written. Raises `KeyError`."""
        if ref.kind == "Group" and (origin := self._derived.get(ref.name)) is not None:
            return f"# generated for the secondary of the hybrid disk of group/{origin}\n"
        return self.stored.objects[str(ref)].text

    def group(self, name: str) -> GroupView:
        pairs: list[tuple[str, str]] = []
        if self.specs is not None:
            pairs = [(r.metadata.name, r.spec.type) for r in self.specs.resources_of(name)]
        return group_view(name, self.records, pairs)

    def monitor(self, name: str) -> MonitorView:
        return monitor_view(name, self.records)

    def server(self, name: str) -> ServerView:
        levels: tuple[str, ...] = ()
        if self.specs is not None and name in self.specs.servers:
            fencing = self.specs.servers[name].spec.fencing
            levels = tuple(str(level.get("type")) for level in fencing.levels) if fencing else ()
        view = server_view(name, self.records, now_wall=self.wall, fencing_levels=levels)
        if self.specs is None or view.last_drill is None:
            return view
        from reconciler.decide.fencing.drills import levels_proven  # slow to import

        spec, identity = self.specs.servers.get(name), self.records.identities.get(name)
        return replace(view, drilled_levels=levels_proven(spec, view.last_drill, identity))

    def spec_json(self, ref: Ref) -> dict[str, Any]:
        """Return apiVersion, kind, metadata and spec, with defaults filled in."""
        from specs.spec_set import ObjectRef

        if self.specs is None:
            raise KeyError(str(ref))
        if ref.kind == "Group" and (origin := self._derived.get(ref.name)) is not None:
            main = self.specs.objects[ObjectRef(ref.kind, origin)].model.to_json()
            return {**main, "metadata": {"name": ref.name}}
        return self.specs.objects[ref].model.to_json()


async def read_run(connection: Connection) -> StoredRecords:
    """Read all runtime records, which are stored under run/ and status/."""
    timeout_s = connection.settings.timeout_s
    run, status = await asyncio.gather(
        connection.store.list(connection.keys.run, timeout_s=timeout_s),
        connection.store.list(connection.keys.status, timeout_s=timeout_s),
    )
    return read_records(connection.keys, (*_pairs(run), *_pairs(status)))


def _pairs(listing: Listing) -> list[tuple[str, bytes]]:
    return [(item.key, item.value) for item in listing.items]


async def read_stored_specs(connection: Connection) -> "tuple[HeadInfo | None, StoredSet]":
    """Read the current spec revision with its YAML texts, as the base for a change."""
    head = await connection.repository.head()
    return head, await connection.repository.read(head.revision if head else None)


async def read_cluster_state(
    connection: Connection, kinds: Iterable[str] = (), types: "TypeCatalogue | None" = None
) -> ClusterState:
    """Read the stored specs and all runtime records.

    Only the specs of the given `kinds` are parsed, which requires `types`.
    """
    stored, records = await asyncio.gather(connection.repository.read(), read_run(connection))
    specs = None
    if types is not None:
        specs = parse_kinds(stored, kinds, types)
    return ClusterState(stored, records, connection.clock.wall(), specs)


def parse_kinds(stored: "StoredSet", kinds: Iterable[str], types: "TypeCatalogue") -> "SpecSet":
    """Parse only these kinds of a stored set. An object of a newer version raises `SpecErrors`."""
    from reconciler.spec_revisions import source_of
    from specs.loading.load import load

    wanted = set(kinds)
    return load(
        [
            source_of(f"{name} (r{stored.revision})", found)
            for name, found in sorted(stored.objects.items())
            if name.split("/", 1)[0] in wanted
        ],
        types,
    )


async def follow(
    connection: Connection,
    kinds: Iterable[str] = (),
    types: "TypeCatalogue | None" = None,
    on_silence: Callable[[str], None] = tell_silence,
) -> AsyncGenerator[ClusterState, None]:
    """Yield the cluster state now, and after each change under spec/head, run/ or status/.

    While the store does not respond, nothing is yielded, and `on_silence` is called with the
    reason. The iteration ends only when a store error is raised.
    """
    wanted = tuple(kinds)
    keys = connection.keys
    prefixes = (keys.run, keys.status, keys.head)
    items: dict[str, bytes] = {}
    stored = specs = None
    # One watch keeps the changes in order. It leaves out config/ and events/, which may be large.
    batches = connection.store.watch(keys.root, start=min(prefixes))
    try:
        async for batch in batches:
            if batch.stale_reason:
                on_silence(batch.stale_reason)
            if batch.stale_reason and stored is None:
                continue
            changed = [change for change in batch.changes if change[0].startswith(prefixes)]
            if stored is not None and not changed:
                continue
            for key, value in changed:
                items.pop(key, None)
                if value is not None:
                    items[key] = value.value
            if stored is None or any(key == keys.head for key, _ in changed):
                stored = await connection.repository.read()
                if types is not None:
                    specs = parse_kinds(stored, wanted, types)
            records = read_records(keys, items.items())
            yield ClusterState(stored, records, connection.clock.wall(), specs)
    finally:
        await close(batches)
