"""Chooses the engine of a recipe's mirror when nobody named one."""

import asyncio
from dataclasses import replace

import click

from clusterctl.cluster_state import ClusterState, read_cluster_state
from clusterctl.connection import CliContext, connected
from clusterctl.engine_rules import engine_of
from clusterctl.exit_codes import ExitCode
from clusterctl.failure import Failure
from clusterctl.settings import Settings
from reconciler.ports.store import StoreError
from reconciler.spec_revisions import RepositoryError
from specs.errors import SpecErrors
from specs.spec_set import SpecSet

ASK_S = 2.0


def default_engine(cluster: ClusterState, name: str) -> str:
    """Return the engine that this mirror has or had. A new mirror gets the own engine."""
    return engine_of(name, cluster.specs or SpecSet.of(()), cluster.records.mirrors) or "own"


def asked_engine(cli: CliContext, name: str) -> str:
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
    return default_engine(cluster, name)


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
