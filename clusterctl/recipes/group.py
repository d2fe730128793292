"""Generates a group of one or more systemd services with a floating IP address."""

import re

import click

from clusterctl.recipes._recipe import UNIT, Basics, Piece, Recipe, Step, recipe


@recipe(needs_address=False)
@click.option(
    "--service",
    "units",
    multiple=True,
    type=UNIT,
    metavar="UNIT",
    help="systemd service to run in the group, such as nginx; can be repeated.",
)
def command(basics: Basics, units: tuple[str, ...]) -> Recipe:
    """Print a group with systemd services and a floating IP address.

    \b
    clusterctl create group web --service nginx --address 10.0.0.9/24
    """
    if not units and not basics.address:
        raise click.UsageError(
            "name what the group runs: --service UNIT, --address ADDRESS or both"
        )
    pieces = basics.group_and_address()
    pieces += [_service(basics, unit) for unit in dict.fromkeys(units)]
    runs = " and ".join(filter(None, [", ".join(units), basics.host]))
    return Recipe(
        f"Group {basics.name}: {runs}, on one server at a time.", _steps(units), (*pieces,)
    )


def _service(basics: Basics, unit: str) -> Piece:
    what = re.sub(r"[^a-z0-9]+", "-", unit.removesuffix(".service").lower()).strip("-")
    about = f"The cluster starts and stops {unit} through systemd, after the address."
    return basics.service(unit, what or "service", about)


def _steps(units: tuple[str, ...]) -> tuple[Step, ...]:
    if not units:
        return ()
    text = "Install the group's software. The cluster starts it, so disable it at boot:"
    return (Step(text, (f"systemctl disable --now {' '.join(units)}",)),)
