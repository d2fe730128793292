"""Refuses to start what somebody else has started on another server."""

from reconciler.plugin import Place
from reconciler.ports.driver import ResourceError

OTHERS_LOOK_S = 10.0
ASK_AGAIN_S = 0.2


async def see_it_nowhere_else(place: Place, *, also_later: bool = False) -> None:
    """Before the first start, wait until the other servers have looked for the resource.

    Raises `ResourceError` if it runs on one of them. With `also_later` that goes for later starts,
    too, by what the servers have reported: those starts wait for nobody.
    """
    until = place.clock.now() + OTHERS_LOOK_S
    while (found := place.elsewhere()).unknown or found.silent:
        if place.clock.now() >= until:
            break
        await place.clock.sleep(ASK_AGAIN_S)
    if found.unknown:
        text = f"{' and '.join(found.unknown)} could not tell in time whether it runs there"
        raise ResourceError(text)
    runs = found.runs
    if also_later and found.strays:
        # The last owner has stopped it for certain, whatever it reported before.
        last = place.circumstances().previous_owner
        runs = tuple(server for server in found.strays if server != last)
    if runs:
        there = " and ".join(runs)
        text = f"it runs on {there} already, and the cluster did not start it there: stop it "
        text += f"there, or clusterctl move {place.group} --to {runs[0]}"
        raise ResourceError(text, retry=False)
