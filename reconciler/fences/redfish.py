"""Power control through a server's management controller (BMC), Redfish over HTTPS."""

import re
from typing import TYPE_CHECKING, Annotated, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from reconciler.fences._attempt import Attempt
from reconciler.fences._bmc import BmcDevice, BmcSettings
from reconciler.fences._guid import digits
from reconciler.plugin import type_field
from reconciler.ports.clock import Clock
from reconciler.ports.power import FenceError, PowerState, Wanted
from specs.declaration import live_field
from specs.scalars import Duration, Port

if TYPE_CHECKING:  # its HTTP library needs time and memory, and binds a socket when imported
    from reconciler.fences._redfish_session import RedfishSession


def _fingerprint(text: str) -> str:
    plain = text.replace(":", "").lower()
    if not re.fullmatch(r"[0-9a-f]{64}", plain):
        raise ValueError("a SHA-256 fingerprint has 64 hexadecimal digits")
    return plain


def _redfish_path(path: str) -> str:
    if not path.startswith("/redfish/"):
        raise ValueError(f"'{path}' does not begin with /redfish/")
    return path


class Redfish(BmcSettings):
    """A server's management controller (BMC), controlled with Redfish over HTTPS.

    Every operation reads the power state, sends the command, and polls until the requested state is
    reached. The BMC must present the certificate that the spec names before the password is sent.
    The system's UUID is compared with the machine's own. A wrong address therefore neither switches
    off another machine nor counts as proof that the server is off.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Server
    metadata: {name: n1}
    spec:
      addresses: {private: 10.77.1.11}
      fencing:
        levels:
          - type: redfish
            address: 10.77.3.11
            user: admin
            passwordFrom: {file: /etc/clusterctl/secrets/bmc}
            fingerprint: 5f70bf18a086007016e948b04aed3b82103a36bea41755b6cddfaf10ace3c6ef
    ```
    """

    type: Literal["redfish"] = type_field("redfish", impact="none")
    port: Port = live_field("The BMC's HTTPS port.", default=443)
    user: Annotated[str, Field(min_length=1, max_length=64)] = live_field(
        "A BMC user who may log in and reset the system.", example="admin"
    )
    fingerprint: Annotated[str, AfterValidator(_fingerprint)] | None = live_field(
        "SHA-256 fingerprint of the BMC's certificate. Only this certificate is trusted, "
        "regardless of its issuer and name. Set at most one of `fingerprint` and `caFile`.",
        default=None,
        default_text="not pinned",
    )
    ca_file: str | None = live_field(
        "File with the CA certificates that signed the BMC's certificate, which must be valid for "
        "`address`.",
        default=None,
        pattern=r"^/",
        example="/etc/clusterctl/pki/bmc-ca.crt",
        default_text="the system's trusted CA certificates",
    )
    system: Annotated[str, AfterValidator(_redfish_path)] | None = live_field(
        "Path of the system, for a BMC that has several.",
        default=None,
        example="/redfish/v1/Systems/1",
        default_text="the BMC's only system",
    )
    timeout: Annotated[Duration, Field(ge=0.2, le=120)] = live_field(
        "Timeout for a whole operation, from login until the device reports that the power is "
        "off. Many servers need 5 to 15 s to power off.",
        default=30.0,
    )

    @model_validator(mode="after")
    def _one_trust(self) -> Self:
        if self.fingerprint is not None and self.ca_file is not None:
            raise ValueError("give either fingerprint or caFile, not both")
        return self

    def device(self, clock: Clock) -> "RedfishDevice":
        return RedfishDevice(self, clock)

    def outlets(self) -> frozenset[str]:
        """Return an identifier of what this device switches: the BMC's address and the system.

        If a BMC manages several systems, each system counts as a separate device.
        """
        return frozenset({" ".join(filter(None, (self._place(), self.system)))})


class RedfishDevice(BmcDevice[Redfish, "RedfishSession"]):
    """A fence device that controls a server's power through its BMC, using Redfish."""

    what = "Redfish"
    identity = "UUID"
    pauses_s = (0.05, 0.5)
    question_s = 1.0  # released name; no longer used

    async def identify(self, seconds: int) -> None:
        """Switch the locator LED on, or off if `seconds` is 0.

        Redfish has no timer for the LED, so it stays on until it is switched off.
        """
        await self._run(lambda session, attempt: session.identify(attempt, lit=seconds > 0))

    # -- parts ----------------------------------------------------------------------------------

    def _open(self, attempt: Attempt) -> "RedfishSession":
        from reconciler.fences._redfish_session import RedfishSession, Target

        given = self._settings
        password = given.password_from.read()
        target = Target(
            given.address, given.port, given.user, password, given.fingerprint, given.ca_file
        )
        return RedfishSession(target, given.system, attempt)

    def _look(self, session: "RedfishSession", attempt: Attempt) -> tuple[str | None, PowerState]:
        system = session.system(attempt)
        found = system.uuid
        if found is not None and not re.fullmatch(r"[0-9a-f]{32}", digits(found)):
            raise FenceError(
                f"{self._name()} reports the UUID {found[:60]!r}, which is not a valid UUID"
            )
        return found, system.power

    def _power(self, session: "RedfishSession", attempt: Attempt) -> PowerState:
        return session.system(attempt).power

    def _command(
        self, session: "RedfishSession", attempt: Attempt, wanted: PowerState, may_leave: Wanted
    ) -> bool:
        kind = "ForceOff" if wanted is PowerState.OFF else "On"
        return session.reset(attempt, kind, may_leave)

    def _cycle(self, session: "RedfishSession", attempt: Attempt) -> None:
        known = session.system(attempt).resets
        kind = "PowerCycle" if not known or "PowerCycle" in known else "ForceRestart"
        session.reset(attempt, kind, attempt.check)
