"""The notification channels: one file for each, named after its field in a Notifier.

Each file has `async def send(channel, notice) -> str`, which returns the receiver's response. A
file is imported only if a Notifier uses its channel. The caller enforces the timeout.
"""

import asyncio
import importlib
import ssl
from collections.abc import Awaitable
from types import ModuleType

from clusterctl.notices.notice import Notice
from clusterctl.text.table import clean
from reconciler.tls_trust import client_context
from specs.notifier import NotifierSpec
from specs.notifier_channels import TlsClient


class SendError(Exception):
    """Raised if a notification may not have been delivered. The message contains no secret."""


class LoginRefused(SendError):
    """The receiver refused the password or token."""


class PartlySent(SendError):
    """Only some recipients accepted the mail.

    The others were refused, or `deferred` for a retry.
    """

    def __init__(self, text: str, deferred: tuple[str, ...] = (), *, refused: bool = True) -> None:
        super().__init__(text)
        self.deferred, self.refused = deferred, refused


def module_of(spec: NotifierSpec) -> ModuleType:
    return importlib.import_module(f"{__name__}.{spec.channel}")


async def send(spec: NotifierSpec, notice: Notice) -> str:
    """Send through the Notifier's channel. Raises only `SendError`."""
    return await bounded(module_of(spec).send(getattr(spec, spec.channel), notice), spec.timeout)


async def bounded(sending: Awaitable[str], timeout_s: float) -> str:
    """Await `sending` with a timeout, and return the receiver's response as one short line.

    Raises only `SendError`.
    """
    try:
        async with asyncio.timeout(timeout_s):
            return clean(await sending)[:300]
    except TimeoutError:
        raise SendError(f"no complete answer within {timeout_s:g} s") from None
    except Exception as error:  # noqa: BLE001 - no receiver may end the other Notifiers
        failure = error if isinstance(error, SendError) else SendError()
        failure.args = (clean(str(error) or type(error).__name__)[:300],)
        raise failure from None


def tls_context(channel: TlsClient) -> ssl.SSLContext:
    """Return a context that checks the receiver's certificate and name."""
    try:
        return client_context(channel.ca_file)
    except OSError as error:
        raise SendError(f"cannot use caFile {channel.ca_file}: {error.strerror}") from None
