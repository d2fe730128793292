"""Checks and consumes `formatConsent`, the permission to create a file system on a disk."""

from collections.abc import Iterator
from contextlib import contextmanager

from reconciler.plugin import Place
from reconciler.ports.disks import ConsentRefused
from reconciler.ports.driver import Permit, ResourceError

RETRY_S = 10.0


async def use_consent(
    place: Place,
    permit: Permit,
    consent: str | None,
    what: str,
    *,
    begun: bool = False,
    disk: str = "",
) -> None:
    """Consume the consent before the first byte is written. Raises `ResourceError`.

    An interrupted start therefore needs a new consent, and one consent never creates two file
    systems. `what` names the blank disk or volume. `begun` and `disk` are as in `Consents.use`.
    """
    with _explained(what):
        await place.consents.use(
            place.name,
            place.group,
            permit.epoch,
            _given(place, consent, what),
            begun=begun,
            disk=disk,
        )


async def check_consent(
    place: Place, permit: Permit, consent: str | None, what: str, *, disk: str = ""
) -> None:
    """Fail like `use_consent`, but without consuming it, so that a refusal precedes a long scan."""
    with _explained(what):
        await place.consents.check(
            place.name, place.group, permit.epoch, _given(place, consent, what), disk=disk
        )


def _given(place: Place, consent: str | None, what: str) -> str:
    if consent is None:
        raise ResourceError(
            f"{what} is blank, and formatConsent is not set to create a file system; next: add "
            f"formatConsent: WORD to resource/{place.name} and apply",
            retry=False,
        )
    return consent


@contextmanager
def _explained(what: str) -> Iterator[None]:
    try:
        yield
    except ConsentRefused as error:
        raise ResourceError(f"{what} is blank: {error}", retry=error.retry) from error


async def spend_consent(place: Place, permit: Permit, consent: str | None, disk: str = "") -> None:
    """Mark the consent in the spec of a mounted disk as used, even if it was not needed.

    If the disk is later found blank, that is an accident and must not lead to formatting. This
    retries until the store accepts the write, or until the background task ends.
    """
    while consent is not None:
        try:
            await place.consents.spend(place.name, place.group, permit.epoch, consent, disk=disk)
        except ConsentRefused:
            await place.clock.sleep(RETRY_S)
        else:
            return
