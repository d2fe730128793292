"""Base class of resource types that count as running while their local record (claim) exists.

A claim is a local record of what a resource uses on this server (see `ports.claims`).
"""

from dataclasses import replace

from reconciler.plugin import Place, ResourceType
from reconciler.ports.claims import ResourceClaim
from reconciler.ports.driver import Observation, ResourceState


class Claimed(ResourceType):
    """A resource whose state is read from its claim, a local record of what it uses.

    Reading the state involves no other machine. An outage of another machine therefore cannot make
    the resource's stop fail.
    """

    async def observe(self, place: Place) -> Observation:
        claim = claim_of(place)
        if claim is None:
            return Observation(ResourceState.INACTIVE)
        if not claim.started:
            return Observation(ResourceState.PARTIAL, "the start is not complete", claim.epoch)
        return Observation(ResourceState.ACTIVE, claim.problem, claim.epoch)

    async def changed(self, place: Place) -> None:
        await place.host.claims.changed()


def claim_of(place: Place) -> ResourceClaim | None:
    return place.host.claims.all().get(place.name)


def note_problem(place: Place, problem: str) -> bool:
    """Record the background task's current problem; "" means that there is none.

    Return True if there is a problem now and there was none before.
    """
    claim = claim_of(place)
    if claim is None or claim.problem == problem:
        return False
    place.host.claims.put(place.name, replace(claim, problem=problem))
    return not claim.problem
