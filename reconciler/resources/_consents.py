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
    """Mark `formatConsent` as used, before the first byte of a file system is written.

    An interrupted start therefore needs a new consent, and one consent never creates two file
    systems. `what` names the blank disk or volume. `begun` and `disk` are as in `Consents.use`.
    Raises `ResourceError` if the consent cannot be used.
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
    """Raise the same errors as `use_consent`, but do not mark the consent as used.

    This lets a start fail before the long scan of the disk.
    """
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
    """Mark the `formatConsent` of a mounted disk as used, even if nothing was formatted.

    Otherwise the unused consent would permit formatting the disk if it is later wiped by accident.
    The write is retried until the store accepts it, or until the background task ends.
    """
    while consent is not None:
        try:
            await place.consents.spend(place.name, place.group, permit.epoch, consent, disk=disk)
        except ConsentRefused:
            await place.clock.sleep(RETRY_S)
        else:
            return
