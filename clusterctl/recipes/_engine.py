"""Chooses the engine of a recipe's mirror when nobody named one."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace

import click

from clusterctl.cluster_state import ClusterState, read_cluster_state
from clusterctl.connection import CliContext, connected
from clusterctl.engine_rules import engine_of
from clusterctl.exit_codes import ExitCode
from clusterctl.failure import Failure
from clusterctl.settings import Settings
from reconciler.decide.records import ServerFacts
from reconciler.ports.store import StoreError
from reconciler.spec_revisions import RepositoryError
from specs.errors import SpecErrors
from specs.spec_set import SpecSet

ASK_S = 2.0
_TESTED_LINE = "8.4."


def default_engine(cluster: ClusterState, name: str, servers: Sequence[str]) -> str:
    """Return the engine that this mirror has or had; for a new one DRBD, if all servers have it."""
    records = cluster.records
    if kept := engine_of(name, cluster.specs or SpecSet.of(()), records.mirrors):
        return kept
    return "drbd" if all(_has_drbd(records.server_facts.get(s)) for s in servers) else "own"


def _has_drbd(facts: ServerFacts | None) -> bool:
    storage = facts.storage if facts else None
    return storage is not None and storage.drbd.startswith(_TESTED_LINE)


def asked_engine(cli: CliContext, name: str, servers: Sequence[str]) -> str:
    """Return `default_engine` of the chosen cluster, or "own" if there is none that answers."""
    try:
        if (settings := _chosen(cli)) is None:
            return "own"
        cluster = asyncio.run(_read(replace(cli, fixed=settings)))
    except (Failure, StoreError, RepositoryError, SpecErrors, OSError) as error:
        reason = str(error).partition("\n")[0] or f"no answer within {ASK_S:g} s"
        click.echo(
            f"note: the cluster could not be asked ({reason}), so {name} gets the own engine; "
            "choose with --engine",
            err=True,
        )
        return "own"
    return default_engine(cluster, name, servers)


def _chosen(cli: CliContext) -> Settings | None:
    try:
        return cli.settings()
    except Failure as error:
        if error.code is ExitCode.UNREACHABLE:
            return None
        raise


async def _read(cli: CliContext) -> ClusterState:
    types = cli.types()
    async with asyncio.timeout(ASK_S), connected(cli) as connection:
        return await read_cluster_state(connection, ("Resource",), types)
