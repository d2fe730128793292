"""Power control through a server's management controller (BMC), IPMI 2.0 over LAN."""

from typing import Annotated, Literal

from pydantic import Field, field_validator

from reconciler.fences._attempt import Attempt
from reconciler.fences._bmc import BmcDevice, BmcSettings
from reconciler.fences._ipmi_session import (
    POWER_CYCLE,
    POWER_DOWN,
    POWER_UP,
    IpmiSession,
    Target,
)
from reconciler.plugin import type_field
from reconciler.ports.clock import Clock
from reconciler.ports.power import PowerState, Wanted
from specs.declaration import live_field
from specs.scalars import Address, Port


class Ipmi(BmcSettings):
    """A server's management controller (BMC), controlled with IPMI over the network.

    Every operation reads the power state, sends the command, and polls until the requested state is
    reached. The BMC's system GUID is compared with the machine's own. A wrong address therefore
    neither switches off another machine nor counts as proof that the server is off.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Server
    metadata: {name: n1}
    spec:
      addresses: {private: 10.77.1.11}
      fencing:
        levels:
          - type: ipmi
            address: 10.77.3.11
            user: admin
            passwordFrom: {file: /etc/clusterctl/secrets/bmc}
    ```
    """

    type: Literal["ipmi"] = type_field("ipmi", impact="none")
    address: Address = live_field("The BMC's own IPv4 address.", example="10.77.3.11")
    port: Port = live_field("The BMC's UDP port.", default=623)
    user: Annotated[str, Field(min_length=1, max_length=16)] = live_field(
        "A BMC user with the privilege ADMINISTRATOR.", example="admin"
    )
    cipher_suite: Literal[2, 3, 16, 17] | None = live_field(
        "Cipher suite of the session.",
        default=None,
        example=3,
        default_text="cipher suite 17, or 3 if the BMC refuses 17",
    )

    @field_validator("address")
    @classmethod
    def _only_version_4(cls, address: str) -> str:
        if ":" in address:
            raise ValueError(f"'{address}': a BMC is reached over IPv4 only")
        return address

    def device(self, clock: Clock) -> "IpmiDevice":
        return IpmiDevice(self, clock)

    def outlets(self) -> frozenset[str]:
        return frozenset({self._place()})


class IpmiDevice(BmcDevice[Ipmi, IpmiSession]):
    """`ports.power.FenceDevice` for one BMC.

    `BmcDevice` verifies the server's identity, sends the command, and polls until the power is off.
    """

    async def identify(self, seconds: int) -> None:
        """Light the locator LED, for at most 255 s; 0 switches it off."""
        await self._run(lambda session, attempt: session.identify(attempt, seconds))

    # -- parts ----------------------------------------------------------------------------------

    def _open(self, attempt: Attempt) -> IpmiSession:
        given = self._settings
        password = given.password_from.read()
        target = Target(given.address, given.port, given.user, password, given.cipher_suite)
        return IpmiSession(target, attempt)

    def _look(self, session: IpmiSession, attempt: Attempt) -> tuple[str | None, PowerState]:
        # A BMC that is starting refuses every request, which must not read as "it has no GUID".
        power = session.power(attempt)
        return session.guid(attempt), power

    def _power(self, session: IpmiSession, attempt: Attempt) -> PowerState:
        return session.power(attempt)

    def _command(
        self, session: IpmiSession, attempt: Attempt, wanted: PowerState, may_leave: Wanted
    ) -> bool:
        command = POWER_DOWN if wanted is PowerState.OFF else POWER_UP
        return session.control(attempt, command, may_leave)

    def _cycle(self, session: IpmiSession, attempt: Attempt) -> None:
        session.control(attempt, POWER_CYCLE, attempt.check)
