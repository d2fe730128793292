"""`rehearse`: injects faults into a lab that is built from the user's own specs."""

import os

import click

from clusterctl.cli.commands.simulate import show_outcome
from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.cli.scenario import read_subject, scenario_options
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.forecast.scenario import parse_faults


@click.command(cls=ClusterCommand)
@scenario_options
@click.option(
    "--for",
    "watch_s",
    type=SECONDS,
    help="How long to observe the lab (default: until it has settled).",
)
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext,
    /,
    paths: tuple[str, ...],
    watch_s: float | None,
    output: str,
    **given: tuple[str, ...],
) -> ExitCode:
    """Inject these faults into a lab on this machine, and show what a client sees.

    This requires root. The lab has your groups, addresses and ports, with placeholders for programs
    and disks. The real cluster is only read. Exit 1 if a group stays unavailable.
    """
    from clusterctl.lab.forecast.rehearsal import Rehearsal
    from clusterctl.lab.plan import LabError

    if not given["kill"] and not given["cut"]:
        raise click.UsageError("specify a fault to inject, such as --kill n1 or --cut private")
    subject = read_subject(cli, paths)
    faults = parse_faults(subject.specs, **given)
    rehearsal = Rehearsal(subject, faults, watch_s, lambda text: click.echo(text, err=True))
    if os.geteuid() != 0:
        raise Failure("a lab requires root", ExitCode.NOT_PERMITTED, "clusterctl simulate, or sudo")
    try:
        return show_outcome(cli, rehearsal.run(), output)
    except LabError as error:
        raise Failure(str(error), ExitCode.FAILED, "clusterctl simulate needs no lab") from error
