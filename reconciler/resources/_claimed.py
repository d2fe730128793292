"""Base class of resource types that count as running while they hold a claim (`ports.claims`)."""

from dataclasses import replace

from reconciler.plugin import Place, ResourceType
from reconciler.ports.claims import ResourceClaim
from reconciler.ports.driver import Observation, ResourceState


class Claimed(ResourceType):
    """A resource whose state is its local claim.

    Observing it involves no other machine, so an outage elsewhere cannot fail its stop.
    """

    async def observe(self, place: Place) -> Observation:
        claim = claim_of(place)
        if claim is None:
            return Observation(ResourceState.INACTIVE)
        if not claim.started:
            return Observation(ResourceState.PARTIAL, "its start is not complete", claim.epoch)
        return Observation(ResourceState.ACTIVE, claim.problem, claim.epoch)

    async def changed(self, place: Place) -> None:
        await place.host.claims.changed()


def claim_of(place: Place) -> ResourceClaim | None:
    return place.host.claims.all().get(place.name)


def note_problem(place: Place, problem: str) -> bool:
    """Record a problem of the background task, or "" for none. Return whether a problem began."""
    claim = claim_of(place)
    if claim is None or claim.problem == problem:
        return False
    place.host.claims.put(place.name, replace(claim, problem=problem))
    return not claim.problem
