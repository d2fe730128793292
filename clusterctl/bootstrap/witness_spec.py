"""Adds the Server spec of a witness that joins, which has no right to run `apply` itself.

The change passes the same rules as any other. So a witness is refused while an agent is too old to
read its spec.
"""

import ipaddress

from clusterctl.client.connection import Connection, discover_types
from clusterctl.client.failure import Failure
from clusterctl.client.settings import Settings
from clusterctl.host.facts import Facts
from clusterctl.host.layout import BootstrapError
from clusterctl.views.cluster_state import parse_kinds
from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.keys import Keys
from reconciler.ports.store import Store
from reconciler.repository import RepositoryError
from specs.catalogue import TypeCatalogue
from specs.errors import SpecErrors
from specs.loading.load import load
from specs.loading.sources import Source

SOURCE = "join"
"""The spec has its own source, so that pruning the operator's files does not remove it."""
TIMEOUT_S = 5.0


async def joined_as_witness(connection: Connection, types: TypeCatalogue, server: str) -> bool:
    """Return whether the server has a witness's units and directories, as its own port shows."""
    stored = await connection.repository.read()
    found = parse_kinds(stored, ("Server",), types).servers.get(server)
    return found is not None and found.spec.witness and found.spec.heartbeat_port is not None


class WitnessSpecs:
    """Checks and stores the specs of witnesses. Both methods raise `BootstrapError`."""

    def __init__(self, store: Store, facts: Facts) -> None:
        settings = Settings(facts.cluster, (), None, TIMEOUT_S)
        self._connection = Connection(store, Keys(facts.cluster), settings, MonotonicClock())
        self._store_network = ipaddress.ip_network(next(iter(facts.networks.values())))

    async def check(self, server: str, address: str, port: int) -> None:
        """Refuse the witness if its spec could not be stored now."""
        await self._change(server, address, port, store=False)

    async def add(self, server: str, address: str, port: int) -> None:
        """Store the spec of the witness, unless it is already there."""
        await self._change(server, address, port, store=True)

    async def _change(self, server: str, address: str, port: int, *, store: bool) -> None:
        # Imported here, because every server keeps this service in memory and few ever plan.
        from clusterctl.planning.apply import apply_plan, refuse_unconfirmed
        from clusterctl.planning.plan import Request, make_plan

        connection, types = self._connection, discover_types()
        try:
            if not (text := await self._missing_text(server, address, port)):
                return
            given = load([Source(f"witness {server}", text.encode())], types)
            plan = await make_plan(connection, Request(given, source=SOURCE), types)
            if plan.refusal is not None:
                raise plan.refusal
            refuse_unconfirmed(plan, "resolve this, then repeat this command")
            if store:
                message = f"{server} joins as a witness"
                await apply_plan(connection, plan, author=f"join@{server}", message=message)
        except Failure as error:
            raise BootstrapError(error.message) from error
        except (SpecErrors, RepositoryError) as error:
            raise BootstrapError(f"the spec of the witness cannot be stored: {error}") from error

    async def _missing_text(self, server: str, address: str, port: int) -> str:
        """Return the witness's spec as YAML, or "" if the specs already describe this witness."""
        stored = await self._connection.repository.read()
        specs = parse_kinds(stored, ("Cluster", "Server"), discover_types())
        if specs.cluster is None:
            raise BootstrapError(
                "a witness can join only after the Cluster and its Servers were applied: "
                "clusterctl apply -f cluster.yaml"
            )
        try:
            plain = ipaddress.ip_address(address)
        except ValueError as error:
            raise BootstrapError(f"{address!r} is not an IP address") from error
        if plain.version != self._store_network.version:
            raise BootstrapError(f"the witness needs an IPv{self._store_network.version} address")
        is_own = plain.is_loopback and not self._store_network.is_loopback
        if is_own or plain.is_unspecified or plain.is_multicast:
            raise BootstrapError(f"the servers cannot reach {address}: choose another --address")
        if (known := specs.servers.get(server)) is not None:
            addresses = {*map(ipaddress.ip_address, known.spec.addresses.values())}
            if (known.spec.witness, addresses, known.spec.heartbeat_port) != (True, {plain}, port):
                raise BootstrapError(
                    f"server/{server} exists, and is not a witness with address {address} and "
                    f"heartbeatPort {port}: correct its spec, or choose another --server"
                )
            return ""
        # The witness must reach the store's network anyway, so its heartbeats go there too.
        cidrs = {n.name: n.cidr for n in specs.cluster.spec.networks if n.heartbeat}
        network = min(cidrs, key=lambda n: ipaddress.ip_network(cidrs[n]) != self._store_network)
        return (
            f'apiVersion: clusterctl/v1\nkind: Server\nmetadata: {{name: "{server}"}}\nspec:\n'
            f'  witness: true\n  addresses: {{"{network}": "{plain}"}}\n  heartbeatPort: {port}\n'
        )
