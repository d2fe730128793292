"""`restart`: stops a group or a resource, and starts it again on the same server."""

import asyncio
import signal

import click

from clusterctl.actions.operations import DEFAULT_WAIT_S
from clusterctl.actions.restart import restart
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import OBJECT, reason_option
from clusterctl.cli.lookup import object_of
from clusterctl.cli.maintenance_options import duration_option
from clusterctl.cli.operations import preempt_option, print_operation
from clusterctl.client.connection import CliContext, connected
from reconciler.decide.records import Operation


@click.command(cls=ClusterCommand)
@click.argument("ref", type=OBJECT, metavar="[KIND/]NAME")
@preempt_option
@duration_option("--timeout", "timeout_s", DEFAULT_WAIT_S, "Timeout for the stop and for the start")
@reason_option("why", "Reason; it is recorded with the stop and the start.")
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext, ref: str, preempt: bool, timeout_s: float, why: str, output: str
) -> None:
    """Stop a group or a resource, then start it again on the same server.

    The restart is refused (exit 5) if the target is not running, or if its server could not start
    it again. If this command is interrupted or times out during the stop, the target stays stopped
    until you run `clusterctl start`. -o json prints the start operation.

    For a resource that runs on every server, all instances of its group restart, one server at a
    time. The group moves away before its owner's turn, which is the last. The restart halts at the
    first failure, or if a turn exceeds --timeout, and goes on if this command is interrupted.
    """
    target = object_of(cli, ref, ("Group", "Resource"))

    async def work() -> Operation:
        if task := asyncio.current_task():  # a terminated restart must report its state, too
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
        async with connected(cli) as connection:
            return await restart(
                connection, target, cli.types(), why=why, preempt=preempt, timeout_s=timeout_s
            )

    print_operation(asyncio.run(work()), output, cli, only_id=False)
