"""Keeps the chassis light of dead and unhealthy servers on, so that people find them in the rack.

Each light is switched on for a limited time and then renewed, so it goes off if the requesting
server dies.
"""

import asyncio

from clusterctl.client.connection import Connection
from clusterctl.notices.channels import SendError
from clusterctl.notices.delivery import after_success
from clusterctl.notices.outbox import Outbox
from clusterctl.sidecar import AgentLink
from reconciler.decide.records import EventRecord
from reconciler.ports.power import FenceError

LIGHT_S = 255
RENEW_S = 120.0
TEST_S = 15
LOOK_S = 5.0
WITH_LIGHT = ("ipmi", "redfish")


class ChassisLights(Outbox):
    """A Notifier that follows the state of the servers instead of events."""

    def __init__(self, name: str, link: AgentLink, connection: Connection, since: int) -> None:
        super().__init__(name, link, connection, since)
        self._asked_at: dict[str, float] = {}

    def take_event(self, event: EventRecord, revision: int) -> None:
        """Ignore the event, because chassis lights follow server states instead of events."""

    async def _step(self) -> float | None:
        outlook, now = self._link.outlook, self._clock.now()
        # A BMC has few sessions, and a fence must never wait for a light.
        for server in sorted({*outlook.troubled, *self._asked_at} - {outlook.fencing}):
            # Many BMCs cannot be reached from their own server.
            sender = next((name for name in outlook.online if name != server), None)
            if server not in outlook.troubled:
                del self._asked_at[server]
                await self._try(server, 0)
            elif sender == self._me and now - self._asked_at.get(server, -RENEW_S) >= RENEW_S:
                self._asked_at[server] = now
                await self._try(server, LIGHT_S)
        if not self._is_saved:
            await self._save()
        return LOOK_S if self._asked_at else None

    async def test(self) -> str:
        """Briefly switch on the chassis light of the next server by name, and return a message.

        Raises `SendError`.
        """
        server = min(self._link.setup.servers, key=lambda name: (name <= self._me, name))
        await self._light(server, TEST_S)
        return f"the chassis light of {server} is on for {TEST_S} s"

    async def _try(self, server: str, seconds: int) -> None:
        try:
            await self._light(server, seconds)
        except SendError as error:
            self._note_failure(error, 0)
        else:
            self._note(after_success(self._record, self.spec, self._me, self._clock.wall()))

    async def _light(self, server: str, seconds: int) -> None:
        from reconciler.adapters.power import RegisteredPower
        from reconciler.plugin import installed

        spec = self._link.setup.servers.get(server)
        levels = spec.fencing.levels if spec and spec.fencing else ()
        level = next((one for one in levels if one.get("type") in WITH_LIGHT), None)
        if level is None:
            raise SendError(f"{server} has no fence level of type {' or '.join(WITH_LIGHT)}")
        try:
            device = RegisteredPower(installed(), self._clock).device(level)
            async with asyncio.timeout(self.spec.timeout):
                await device.identify(seconds)
        except (FenceError, TimeoutError) as error:
            raise SendError(f"light of {server}: {str(error) or 'no answer in time'}") from None
