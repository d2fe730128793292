"""Finds what in the store or the CA rules out releases 0.1 and 0.2.

The package's `prerm` runs this module, because a server's own files are stale if it was offline. It
prints one line for each obstacle, and exits with 0 or `EXIT_RELEASED` if it could read the store.
"""

import asyncio
import sys

from clusterctl.bootstrap.certificates import by_fingerprint
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.failure import Failure
from clusterctl.client.settings import agent_settings
from clusterctl.host.layout import BootstrapError
from clusterctl.views.stored import read_records
from reconciler.cluster_identity import cluster_identity
from reconciler.config import load_config
from reconciler.decide.keys import Keys
from reconciler.decide.servers.released import outside_on
from reconciler.ports.store import Store, StoreError
from specs.errors import SpecError

EXIT_RELEASED = 3


async def released_groups(store: Store, keys: Keys) -> list[str]:
    """Return the groups that may run outside the cluster. An unreadable record counts as one."""
    listing = await store.list(keys.group(""))
    records = read_records(keys, ((item.key, item.value) for item in listing.items))
    unreadable = (key.rpartition("/")[2] for key in records.unreadable)
    return sorted([*(name for name, one in records.groups.items() if outside_on(one)), *unreadable])


async def _report(cli: CliContext) -> int:
    cli.fixed = agent_settings(load_config(cli.layout.agent_config), cli.choice.timeout_s)
    async with connected(cli) as connection:
        store, keys = connection.store, connection.keys
        released = await released_groups(store, keys)
        found = [
            f"they could start group {group} a second time; next: clusterctl adopt {group}"
            for group in released
        ]
        if await store.get(keys.protection) is not None:
            found.append("they cannot read the files and passwords of a protected store")
    trusted = cli.layout.certificate("ca").read_bytes()
    if by_fingerprint(trusted).keys() != {cluster_identity(trusted)}:
        found.append("they cannot run in a cluster whose CA was rotated")
    sys.stdout.writelines(f"{line}\n" for line in found)
    return EXIT_RELEASED if released else 0


def main(cli: CliContext) -> int:
    try:
        return asyncio.run(_report(cli))
    except (Failure, StoreError, BootstrapError, SpecError, OSError):
        return 1  # prerm reports it, as it does a timeout or a broken installation


if __name__ == "__main__":
    sys.exit(main(CliContext()))
