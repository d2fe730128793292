"""The spec field that says from which file or variable a fence device's password is read."""

from pathlib import Path
from typing import ClassVar

from reconciler.ports.power import FenceError
from reconciler.secret_source import SecretSource, SecretUnavailable
from specs.declaration import live_field


class PasswordSource(SecretSource):
    """Source of the password on every server that may fence. Set exactly one of the two fields."""

    what: ClassVar[str] = "BMC password"

    file: Path | None = live_field(
        "File that holds the password and nothing else; mode 0600.",
        default=None,
        example="/etc/clusterctl/secrets/bmc",
    )
    env: str | None = live_field(
        "Environment variable of the agent that holds the password.",
        default=None,
        example="BMC_PASSWORD",
    )

    def read(self) -> str:
        """Return the password.

        Raises `FenceError` that names the file or the variable, never its content.
        """
        try:
            return super().read()
        except SecretUnavailable as error:
            raise FenceError(str(error)) from None
