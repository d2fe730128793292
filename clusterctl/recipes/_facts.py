"""Asks the cluster, if there is one, for values that a recipe's options leave unset."""

import asyncio
import json
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.settings import Settings
from clusterctl.planning.rules.readiness_rules import REPLY_TIMEOUT_S, Answers, ask_servers
from clusterctl.text.notes import note
from clusterctl.views.cluster_state import ClusterState, read_cluster_state
from clusterctl.views.readiness import reports
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import MirrorRecord
from reconciler.ports.store import StoreError
from reconciler.spec_revisions import RepositoryError
from specs.document import API_VERSION
from specs.errors import SpecErrors
from specs.loading.load import Source, TypeCatalogue, load
from specs.resource import Resource
from specs.spec_set import SpecSet

ASK_S = 2.0
_FAILURES = (Failure, StoreError, RepositoryError, SpecErrors, OSError)


@dataclass(frozen=True)
class Facts:
    """What a recipe knows about the live cluster. A default instance contains no information.

    `ask` is a callback that makes the servers check resources, as `plan` does. `reporting` names
    the servers whose agents are expected to answer. `note` tells the user when a value was guessed.
    """

    types: TypeCatalogue
    specs: SpecSet = field(default_factory=lambda: SpecSet.of(()))
    mirrors: Mapping[str, MirrorRecord] = field(default_factory=dict)
    ask: Callable[[Sequence[Resource]], Answers] | None = None
    reporting: Collection[str] = ()
    note: Callable[[str], None] = lambda _: None

    def spec_of(self, resource: str) -> Any:
        """Return the spec of a resource, or None if the cluster does not have it."""
        found = self.specs.resources.get(resource)
        return found.spec if found else None

    def could_start(
        self, programs: Sequence[Mapping[str, Any]], servers: Sequence[str], about: str
    ) -> dict[str, list[bool]]:
        """Check which of the given `application` resources each server could start.

        Return one list per server, with a boolean for each entry of `programs`.

        Nothing is started. Servers that give no answer are left out, with a note.
        """
        if self.ask is None or not programs:
            return {}
        names = [f"create-check-{number}" for number in range(len(programs))]
        objects = [
            {
                "apiVersion": API_VERSION,
                "kind": "Resource",
                "metadata": {"name": name},
                "spec": {"group": "create-check", "type": "application", **fields},
            }
            for name, fields in zip(names, programs, strict=True)
        ]
        loaded = load([Source("recipe", json.dumps(objects).encode())], self.types)
        answers, wanted = self.ask(list(loaded.resources.values())), servers or self.specs.servers
        found = {
            server: [not answers[server][name] for name in names]
            for server in wanted
            if answers.get(server, {}).keys() >= set(names)
        }
        if silent := [server for server in wanted if server not in found]:
            self.note(f"{' and '.join(silent)} did not report {about}")
        return found


def facts_of(cli: CliContext) -> Facts:
    """Return the `Facts` of the selected cluster, or empty `Facts` if no cluster responds."""
    types = cli.types()
    try:
        if (settings := _chosen(cli)) is None:
            return Facts(types)
        cli = replace(cli, fixed=settings)
        cluster = asyncio.run(_read(cli, types))
    except _FAILURES as error:
        reason = str(error).partition("\n")[0] or f"no answer within {ASK_S:g} s"
        _note(f"the cluster could not be queried ({reason}), so the defaults are used")
        return Facts(types)

    def ask(resources: Sequence[Resource]) -> Answers:
        try:
            return asyncio.run(_survey(cli, resources, cluster.records))
        except _FAILURES:
            return {}

    specs, records = cluster.specs or SpecSet.of(()), cluster.records
    return Facts(types, specs, records.mirrors, ask, reports(records), _note)


def _note(text: str) -> None:
    note(f"note: {text}")


def _chosen(cli: CliContext) -> Settings | None:
    try:
        return cli.settings()
    except Failure as error:
        if error.code is ExitCode.UNREACHABLE:
            return None
        raise


async def _read(cli: CliContext, types: TypeCatalogue) -> ClusterState:
    async with asyncio.timeout(ASK_S), connected(cli) as connection:
        return await read_cluster_state(connection, ("Cluster", "Server", "Resource"), types)


async def _survey(
    cli: CliContext, resources: Sequence[Resource], records: StoredRecords
) -> Answers:
    async with asyncio.timeout(2 * ASK_S + REPLY_TIMEOUT_S), connected(cli) as connection:
        return await ask_servers(connection, resources, records)
