"""Uses the consents to create a file system (`formatConsent`), for the types of disks."""

from collections.abc import Iterator
from contextlib import contextmanager

from reconciler.plugin import Place
from reconciler.ports.disks import ConsentRefused
from reconciler.ports.driver import Permit, ResourceError

AGAIN_S = 10.0


async def use_consent(
    place: Place,
    permit: Permit,
    consent: str | None,
    what: str,
    *,
    begun: bool = False,
    disk: str = "",
) -> None:
    """Use up the consent before the first byte is written. Raises `ResourceError`.

    So a start that ends in between needs another consent, and no consent ever creates two file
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
    """Fail like `use_consent` without using the consent, so that no long scan delays a refusal."""
    with _explained(what):
        await place.consents.check(
            place.name, place.group, permit.epoch, _given(place, consent, what), disk=disk
        )


def _given(place: Place, consent: str | None, what: str) -> str:
    if consent is None:
        raise ResourceError(
            f"{what} is blank, and nobody consented to make a file system; next: add "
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
    """Record that the consent in the spec of a mounted disk is used up, even if it was not needed.

    If the disk is found blank one day, that must count as an accident. This repeats until the store
    accepts it, or until the upkeep ends.
    """
    while consent is not None:
        try:
            await place.consents.spend(place.name, place.group, permit.epoch, consent, disk=disk)
        except ConsentRefused:
            await place.clock.sleep(AGAIN_S)
        else:
            return
