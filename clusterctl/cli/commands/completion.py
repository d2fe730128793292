"""`completion`: prints a script with which a shell completes commands, options and names."""

import click
from click.shell_completion import get_completion_class

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.client.exit_codes import ExitCode


@click.command(cls=ClusterCommand)
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
@click.pass_context
def command(ctx: click.Context, shell: str) -> ExitCode:
    """Print the completion script for SHELL: eval "$(clusterctl completion bash)"."""
    made = get_completion_class(shell)
    if made is None:
        raise click.UsageError(f"no completion for {shell}")
    root = ctx.find_root().command
    click.echo(made(root, {}, "clusterctl", "_CLUSTERCTL_COMPLETE").source())
    return ExitCode.DONE
