"""`create`: prints commented YAML for a new group, using a recipe from `clusterctl/recipes`."""

import functools
import importlib
import pkgutil
from typing import Any

import click

from clusterctl import recipes
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.client.connection import CliContext
from clusterctl.recipes._recipe import Basics, RecipeCommand


class _Recipes(click.Group):
    """Loads each subcommand of `create` from the recipe module with the same name."""

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002
        found = (module.name for module in pkgutil.iter_modules(recipes.__path__))
        return sorted(name for name in found if not name.startswith("_"))

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in self.list_commands(ctx):
            return None
        return _command_of(importlib.import_module(f"{recipes.__name__}.{cmd_name}").command)


def _command_of(recipe: RecipeCommand) -> click.Command:
    @click.command(
        recipe.name, ClusterCommand, params=[*recipe.questions], help=recipe.cook.__doc__
    )
    @output_option("yaml", "json")
    @click.pass_obj
    def printed(
        cli: CliContext,
        /,
        name: str,
        servers: tuple[str, ...],
        address: str | None,
        output: str,
        **own: Any,
    ) -> None:
        from clusterctl.recipes._checked import check_recipe
        from clusterctl.recipes._facts import facts_of
        from clusterctl.recipes._written import as_json, as_yaml

        basics = Basics(name, servers, address or "", functools.cache(lambda: facts_of(cli)))
        made = recipe.cook(basics, **own)
        text = as_yaml(made, basics)
        check_recipe(text, basics, cli.types())
        click.echo(as_json(made) if output == "json" else text, nl=False)

    return printed


@click.group(cls=_Recipes)
def command() -> None:
    """Print commented YAML for a new group.

    Nothing is changed, and no cluster is needed. If a cluster is reachable, it is queried for
    installed versions and free ports.

    Keep the output in git, or pipe it to `clusterctl apply -f -`.
    """
