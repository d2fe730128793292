"""Stops using an etcd member whose server is gone (`ports.store_failover.StoreFailover`)."""

from collections.abc import Collection
from urllib.parse import urlsplit

from reconciler.adapters.etcd.endpoints import Endpoint, Endpoints
from reconciler.ports.store_failover import StoreFailover


class EtcdFailover(StoreFailover):
    """Tells one etcd client which servers have failed, so that it avoids their members."""

    def __init__(self, endpoints: Endpoints) -> None:
        self._endpoints = endpoints

    def avoid(self, addresses: Collection[str]) -> None:
        for endpoint in self._at(addresses):
            self._endpoints.put_last(endpoint)

    def leave(self, addresses: Collection[str]) -> None:
        self.avoid(addresses)
        for endpoint in self._at(addresses):
            for stream in tuple(endpoint.watches):
                stream.cancel()

    def _at(self, addresses: Collection[str]) -> list[Endpoint]:
        return [e for e in self._endpoints.configured() if urlsplit(e.url).hostname in addresses]
