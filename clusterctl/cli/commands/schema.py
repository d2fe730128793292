"""`schema`: prints the JSON Schema of a kind or a type, from the models that validate specs."""

import json

import click

from clusterctl.cli.completion import complete_topic
from clusterctl.cli.global_options import ClusterCommand
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode


@click.command(cls=ClusterCommand)
@click.argument(
    "topic",
    shell_complete=complete_topic,
    required=False,
    metavar="[KIND|resource/TYPE|fence/TYPE]",
)
@click.pass_obj
def command(cli: CliContext, topic: str | None) -> ExitCode:
    """Print the JSON Schema of a KIND or a type. Without an argument, list all kinds and types."""
    from specs.schema import json_schema, topics

    types = cli.types()
    if topic is None:
        for name in topics(types):
            click.echo(name)
    else:
        click.echo(json.dumps(json_schema(topic, types), indent=2))
    return ExitCode.DONE
