"""Generates a group whose service is controlled by a start command and a stop command."""

import click

from clusterctl.recipes._recipe import Basics, Piece, Recipe, Step, recipe


@recipe(needs_address=False)
@click.option(
    "--start", required=True, metavar="LINE", help="Shell command that starts the service."
)
@click.option("--stop", required=True, metavar="LINE", help="Shell command that stops the service.")
@click.option(
    "--status",
    metavar="LINE",
    help="Shell command that exits with 0 while the service runs on this server, and otherwise "
    "with 3. Without this command, neither a crash nor a second instance is noticed.",
)
def command(basics: Basics, start: str, stop: str, status: str | None) -> Recipe:
    """Print a group with a start script and a stop script.

    \b
    clusterctl create script queue --start '/opt/queue/ctl open' --stop '/opt/queue/ctl close'
    """
    spec = {
        "group": basics.name,
        "type": "script",
        "start": {"text": f"#!/bin/sh\nset -e\n{start}\n"},
        "stop": {"text": f"#!/bin/sh\nset -e\n{stop}\n"},
    }
    if status:
        spec["status"] = {"text": f"#!/bin/sh\n{status}\n"}
    notes = {
        "stop": (
            "The stop script must also succeed if the service is not running: a failed stop "
            "resets the server."
        )
    }
    scripts = Piece("Resource", basics.named("scripts"), spec, "The scripts run as root.", notes)
    return Recipe(
        f"Group {basics.name}: your own scripts, on one server at a time.",
        (Step("Install the programs that the scripts call."),),
        (*basics.group_and_address(), scripts),
    )
