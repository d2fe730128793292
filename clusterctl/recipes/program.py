"""Generates a group that runs any program which stays in the foreground."""

import shlex
from typing import Any

import click

from clusterctl.recipes._recipe import Basics, Parsed, Piece, Recipe, Step, recipe


@recipe(needs_address=False)
@click.option(
    "--command",
    "line",
    type=Parsed("command", lambda line: shlex.join(shlex.split(line))),
    required=True,
    help="The program and its arguments, quoted as in a shell. It must stay in the foreground.",
)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    help="TCP port that accepts connections once the program has started.",
)
def command(basics: Basics, line: str, port: int | None) -> Recipe:
    """Print a group with a program that the cluster runs itself, without a unit.

    \b
    clusterctl create program site --command 'python3 -m http.server 8080' --port 8080
    """
    spec: dict[str, Any] = {"group": basics.name, "type": "application"}
    spec["command"] = shlex.split(line)
    if port:
        spec["startedWhen"] = {"port": port, "address": basics.host or "127.0.0.1"}
    program = Piece("Resource", basics.named("program"), spec, "It is restarted if it exits.")
    return Recipe(
        f"Group {basics.name}: one program, on one server at a time.",
        (Step("Install the program."),),
        (*basics.group_and_address(), program),
    )
