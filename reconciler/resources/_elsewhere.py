"""Refuses to start a resource that already runs on another server outside cluster control."""

from reconciler.plugin import Place
from reconciler.ports.driver import ResourceError

REPORT_TIMEOUT_S = 10.0
POLL_INTERVAL_S = 0.2


async def see_it_nowhere_else(place: Place, *, also_later: bool = False) -> None:
    """Refuse to start the resource if it runs on another server outside cluster control.

    Before the first start, this waits until the other servers have checked for the resource. It
    raises `ResourceError` if one of them found it running. With `also_later`, later starts are
    checked too, but only against the existing reports, without waiting.
    """
    until = place.clock.now() + REPORT_TIMEOUT_S
    while (found := place.elsewhere()).unknown or found.silent:
        if place.clock.now() >= until:
            break
        await place.clock.sleep(POLL_INTERVAL_S)
    if found.unknown:
        text = f"{' and '.join(found.unknown)} did not report the resource's state in time: "
        raise ResourceError(text + "check that the agent runs there")
    runs = found.runs
    if also_later and found.strays:
        # The previous owner is known to have stopped the resource, whatever it reported earlier.
        last = place.circumstances().previous_owner
        runs = tuple(server for server in found.strays if server != last)
    if runs:
        there = " and ".join(runs)
        text = f"the resource already runs on {there}, where the cluster did not start it: "
        text += f"stop it there, or run clusterctl move {place.group} --to {runs[0]}"
        raise ResourceError(text, retry=False)
