"""Updates DNS names (`ports.names.Names`), trying each name server with retries."""

import asyncio
import importlib
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, TypeVar

from reconciler.patience import awake_timeout
from reconciler.ports.driver import Permit
from reconciler.ports.host import HostError
from reconciler.ports.names import HostName, NameServers, NoNameServer

if TYPE_CHECKING:
    from reconciler.adapters.linux.dns_update import NameServer

_T = TypeVar("_T")
BACKOFFS_S = (0.0, 0.1, 0.4)
"""Backoff before each round. A name server that has just started may fail its first update."""


class LinuxNames:
    """A stateless DNS client: the owner of a name is recorded in the DNS itself."""

    async def check(self, servers: NameServers, wanted: HostName) -> None:
        await _with_any(servers, lambda server: server.check(wanted))

    async def difference(self, servers: NameServers, wanted: HostName) -> str:
        return await _with_any(servers, lambda server: server.difference(wanted))

    async def publish(self, servers: NameServers, wanted: HostName, permit: Permit) -> None:
        await _with_any(servers, lambda server: server.publish(wanted, permit))

    async def withdraw(self, servers: NameServers, wanted: HostName, epoch: int) -> None:
        await _with_any(servers, lambda server: server.withdraw(wanted, epoch))


async def _with_any(servers: NameServers, work: "Callable[[NameServer], Awaitable[_T]]") -> _T:
    """Run `work` with each name server in turn, and return the first successful result.

    A server that refuses or hangs is tried only once.
    """
    # Importing dnspython takes longer than the agent may delay its response to a challenge.
    module = await asyncio.to_thread(importlib.import_module, f"{__package__}.dns_update")
    failures: dict[str, str] = {}
    refusal: HostError | None = None
    left = list(servers.addresses)
    for pause in BACKOFFS_S:
        await asyncio.sleep(pause if left else 0)
        for address in tuple(left):
            try:
                async with (
                    awake_timeout(servers.timeout_s),
                    module.connected(servers, address) as server,
                ):
                    return await work(server)
            except TimeoutError:
                failures[address] = f"does not answer within {servers.timeout_s:g} s"
                left.remove(address)
            except NoNameServer as error:
                failures[address] = str(error)
            except HostError as error:
                refusal = refusal or error
                left.remove(address)
    raise refusal or NoNameServer(
        "; ".join(f"name server {address} {text}" for address, text in failures.items())
    )
