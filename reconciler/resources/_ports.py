"""Distinguishes a port that another program occupies from one that the resource itself uses."""

from collections.abc import Sequence

from reconciler.plugin import Place
from reconciler.ports.host import Runners, RunnerState
from reconciler.ports.inventory import Need, StartCheck


async def look_for_with_ports(
    place: Place, runners: Runners, needs: Sequence[Need], ports: Sequence[Need]
) -> StartCheck:
    """Check the prerequisites `needs`, and check that the TCP `ports` are free.

    The ports are not checked while the resource itself is running or starting on this server.
    """

    async def is_absent() -> bool:
        return (await runners.observe(place.name)).state is RunnerState.ABSENT

    if ports and await is_absent():
        found = await place.look_for(*needs, *ports)
        if await is_absent():
            return found
    return await place.look_for(*needs)
