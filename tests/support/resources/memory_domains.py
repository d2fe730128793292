"""libvirt without a daemon, for `memory_machines`: one domain, and what was done to it."""

import asyncio
from collections.abc import Callable, Mapping

from reconciler.ports.domains import Definition, DomainClaim, DomainState, DomainView, Route
from reconciler.ports.driver import Permit
from reconciler.ports.host import HostError
from tests.support.resources.memory_disks import Changes

WITHOUT_QEMU = (DomainState.UNDEFINED, DomainState.OFF, DomainState.MOVED, DomainState.CRASHED)


class MemoryDomains:
    """Whatever name is asked for, it is the same domain."""

    def __init__(self) -> None:
        self.view = DomainView(DomainState.OFF)
        self.defined: Definition | None = Definition()
        self.claimed: dict[str, DomainClaim] = {}
        self.done: list[str] = []
        self.is_down = False  # the daemon
        self._changes = Changes()

    def set(self, state: DomainState, *, arrived: bool = False) -> None:
        self.view = DomainView(state, arrived)
        self._changes.tell()

    def _do(self, what: str, state: DomainState) -> None:
        self.done.append(what)
        self.set(state)

    def claims(self) -> Mapping[str, DomainClaim]:
        return dict(self.claimed)

    def claim(self, resource: str, claim: DomainClaim) -> None:
        self.claimed[resource] = claim

    def disclaim(self, resource: str) -> None:
        self.claimed.pop(resource, None)

    def pid(self, domain: str) -> int | None:
        return None if self.view.state in WITHOUT_QEMU else 4711

    async def look(self, domain: str) -> DomainView:
        await asyncio.sleep(0)
        if self.is_down:
            raise HostError("libvirt does not answer")
        return self.view

    async def definition(self, domain: str) -> Definition | None:
        await self.look(domain)
        return self.defined

    async def create(self, domain: str, permit: Permit) -> None:
        await self.look(domain)
        permit.check()
        self._do("create", DomainState.PAUSED)

    async def resume(self, domain: str, permit: Permit) -> None:
        await self.look(domain)
        permit.check()
        self._do("resume", DomainState.RUNNING)

    async def shut_down(self, domain: str) -> None:
        await self.look(domain)
        self._do("shut down", DomainState.OFF)

    async def end(self, domain: str, grace_s: float) -> None:
        if self.pid(domain) is not None:
            self._do("end", DomainState.OFF)

    async def migrate(self, domain: str, route: Route, tell: Callable[[int], None]) -> None:
        await self.look(domain)
        self._do(f"migrate {route.uri} {route.receiver}", DomainState.MOVED)

    async def ping(self, domain: str) -> None:
        await self.look(domain)

    async def changed(self, domain: str) -> None:
        await self._changes.wait()
