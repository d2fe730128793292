"""`create`: prints commented YAML of a group. Each recipe is a file in `clusterctl/recipes`."""

import importlib
import pkgutil

import click

from clusterctl import recipes


class _Recipes(click.Group):
    """Finds each recipe in the module of its name."""

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002
        found = (module.name for module in pkgutil.iter_modules(recipes.__path__))
        return sorted(name for name in found if not name.startswith("_"))

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in self.list_commands(ctx):
            return None
        module = importlib.import_module(f"{recipes.__name__}.{cmd_name}")
        command = module.command
        if not isinstance(command, click.Command):
            raise TypeError(f"{module.__name__}.command is not a command")
        return command


@click.group(cls=_Recipes)
def command() -> None:
    """Print the YAML of a new group, with comments. Nothing is changed, and no cluster is needed.

    A cluster that answers is asked for installed versions and free ports.

    Keep it in git, or pipe it to `clusterctl apply -f -`.
    """
