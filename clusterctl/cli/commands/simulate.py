"""`simulate`: predicts the effects of faults, using the cluster's own decision rules."""

import json

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.scenario import read_subject, scenario_options
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.forecast.outcome import Outcome, simulate
from clusterctl.forecast.scenario import parse_faults


@click.command(cls=ClusterCommand)
@scenario_options
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext, /, paths: tuple[str, ...], output: str, **faults: tuple[str, ...]
) -> ExitCode:
    """Predict where groups would run after these faults, and which single points of failure remain.

    Nothing is changed. Without a fault, this shows the current single points of failure. Exit 1 if
    a group would stay unavailable.
    """
    subject = read_subject(cli, paths)
    return show_outcome(cli, simulate(subject, parse_faults(subject.specs, **faults)), output)


def show_outcome(cli: CliContext, outcome: Outcome, output: str) -> ExitCode:
    if output == "json":
        click.echo(json.dumps(outcome.to_json(), indent=2))
    else:
        click.echo(cli.style.plain("\n".join(outcome.lines(cli.style)).rstrip()))
    return ExitCode.DONE if outcome.is_survived else ExitCode.DIFFERENT
