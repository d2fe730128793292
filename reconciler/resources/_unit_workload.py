"""Finds the containers, domains and units that the commands of a service start by name."""

import shlex
from dataclasses import replace

from reconciler.decide.records.readiness import ReadinessWarning
from reconciler.plugin import Place
from reconciler.ports.host import HostError
from reconciler.ports.inventory import StartCheck
from reconciler.ports.processes import Footprint
from reconciler.ports.units import Gap, UnitCommands, UnitReview
from reconciler.resources._footprint import of_calls
from reconciler.resources._shell_calls import Call, assignments, is_below
from reconciler.resources._unit_advice import gap_warning, named_container
from reconciler.resources._wrappers import Launch

_UNREAD = "an EnvironmentFile of the unit could not be read"


async def footprint_of(place: Place, review: UnitReview) -> Footprint:
    found = Footprint()
    for commands in review.commands:
        found |= await _footprint(place, commands)
    own = {commands.unit for commands in review.commands}
    return replace(found, units=tuple(unit for unit in found.units if unit not in own))


def spelled_out(review: UnitReview) -> Footprint:
    """Return the containers that are named literally in the unit files.

    Names that come from a script or a variable are left out, because they may depend on files that
    only the owner has.
    """
    found = Footprint()
    for one in review.commands:
        start, stop = ([Call(words, sure=True) for words in each] for each in (one.start, one.stop))
        found |= of_calls(start, stop)
    return Footprint(containers=found.containers)


def spelled_in(review: UnitReview, footprint: Footprint) -> Footprint:
    """Return those containers of a service that its systemd unit files name literally.

    Only these may be stopped as stray instances while their unit is not running.
    """
    spelled = spelled_out(review).containers
    return Footprint(containers=tuple(one for one in spelled if one in footprint.containers))


async def coverage(place: Place, review: UnitReview) -> StartCheck:
    """Return warnings about workloads that the units start but the cluster cannot track.

    Scripts that the units call are examined too.
    """
    found, names = StartCheck(), dict[str, list[str]]()
    for commands in review.commands:
        launch = await _launch(place, commands)
        is_direct = any(
            (gap.code, gap.unit) == (Gap.CONTAINER, commands.unit) for gap in review.gaps
        )
        found += await launch.check(place, clients=not is_direct)
        if is_direct:
            containers = (await _footprint(place, commands)).containers
            names[commands.unit] = [name for _, name in containers]
    warnings: list[ReadinessWarning] = [
        named_container(gap.unit, names[gap.unit])
        if gap.code is Gap.CONTAINER and gap.other in ("docker", "podman") and names.get(gap.unit)
        else gap_warning(gap)
        for gap in review.gaps
    ]
    return StartCheck(warnings=tuple(warnings)) + found


async def _footprint(place: Place, commands: UnitCommands) -> Footprint:
    launch = await _launch(place, commands)
    if launch.variables.get(_UNREAD):
        return launch.visible(spelled_out(UnitReview(commands=(commands,))))
    return await launch.footprint(place)


async def _launch(place: Place, commands: UnitCommands) -> Launch:
    variables = dict(commands.variables)
    for path in commands.variable_files:
        try:
            text = await place.host.scripts.read(path)
        except HostError:
            text, variables[_UNREAD] = None, path
        if text is None and is_below(path, place.mount_points):
            variables[_UNREAD] = path
        variables |= assignments(text or "")
    start, stop = _text(commands.start), _text(commands.stop)
    return Launch(start, stop, variables, commands.directory, commands.user)


def _text(commands: tuple[tuple[str, ...], ...]) -> str:
    """Convert the unit's commands to a shell script with equivalent variable expansion."""
    return "\n".join(" ".join(map(_quoted, words)) for words in commands)


def _quoted(word: str) -> str:
    is_plain = "$" in word and not set(word) & set(" \t\n\"'\\`;&|()<>#")
    return word if is_plain else shlex.quote(word)
