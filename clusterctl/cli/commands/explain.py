"""`explain`: describes a kind or a field, from the models that also validate specs."""

import asyncio
import re
import shutil
import sys

import click

from clusterctl.cli.completion import complete_topic
from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.translated_help import translated_explanation
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.language import ENGLISH, current_language, translated
from clusterctl.render.code_advice import ADVICE
from specs.errors import CODES

NARROWEST = 30
OCF = "resource/ocf:"


@click.command(cls=ClusterCommand)
@click.argument(
    "topic", required=False, metavar="[KIND[.FIELD...]|CODE]", shell_complete=complete_topic
)
@click.pass_obj
def command(cli: CliContext, topic: str | None) -> ExitCode:
    """Explain a kind, a type, a field or an error code.

    Examples: group, resource/floating-ip, group.spec.failover.choice, E0312. The description of an
    OCF agent (resource/ocf:heartbeat:nfsserver) comes from the servers that have it installed.
    Without an argument, this lists all kinds and types.
    """
    from specs.schema import WIDTH, explain, topics

    if topic is None:
        click.echo("\n".join(topics(cli.types())))
    elif re.fullmatch(r"\[?[EWew]\d+\]?", topic):
        click.echo(_of_code(topic.strip("[]").upper()))
    elif topic.startswith(OCF):
        agent, _, below = topic.removeprefix(OCF).partition(".")
        click.echo(asyncio.run(_of_agent(cli, agent, below)))
    else:
        columns = max(NARROWEST, min(WIDTH, shutil.get_terminal_size((WIDTH, 0)).columns))
        if current_language() == ENGLISH:
            click.echo(explain(topic, cli.types(), columns))
        else:
            click.echo(translated_explanation(explain(topic, cli.types(), sys.maxsize), columns))
    return ExitCode.DONE


def _of_code(code: str) -> str:
    if code not in CODES:
        text = f"no such error code: {code}; expected a code from a message, such as E0312"
        raise Failure(text, ExitCode.USAGE, "clusterctl explain --help")
    if code.startswith("E"):
        effect = "This is an error: nothing is applied until it is fixed."
    else:
        effect = "This is a warning: the specs are valid, but check whether this is intended."
    advice, page = ADVICE[code]
    lines = map(translated, (CODES[code], effect, advice, f"See docs/{page} in the manual."))
    return f"{code}: " + "\n".join(lines)


async def _of_agent(cli: CliContext, agent: str, below: str) -> str:
    from clusterctl.client.agent_inquiry import ask_for_metadata
    from clusterctl.render.agent import explained_agent
    from clusterctl.views.cluster_state import read_run

    async with connected(cli) as connection:
        servers = (await read_run(connection)).sessions
        answers = await ask_for_metadata(connection, (agent,), servers, texts=True)
    for _, said in sorted(answers.items()):
        if agent in said.agents:
            return explained_agent(agent, said.agents[agent], below)
    reasons = [said.missing[agent] for _, said in sorted(answers.items()) if agent in said.missing]
    if reasons:
        raise Failure(f"no server has this OCF agent: {reasons[0]}", ExitCode.USAGE)
    raise Failure("no server has answered in time", ExitCode.TIMEOUT, "clusterctl status")
