"""`top`: shows the live CPU and memory use of servers and resources."""

import asyncio
import json
import os
import shutil
import signal
import sys
import termios
import tty
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, aclosing, contextmanager, suppress

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.logs import Answers, asking
from clusterctl.render.top import ORDERS, top_json, top_lines
from clusterctl.text.style import Style
from clusterctl.text.table import clean
from clusterctl.views.cluster_state import ClusterState, follow, read_cluster_state
from clusterctl.views.health import cluster_health
from reconciler.decide.records.logs import LogBatch, LogQuery
from reconciler.ports.store import StoreError

REFRESH_S = 1.0
# Switch to the alternate screen, hide the cursor and disable wrapping; then undo all that.
_ENTER, _LEAVE = "\x1b[?1049h\x1b[?25l\x1b[?7l", "\x1b[?7h\x1b[?25h\x1b[?1049l"


@click.command(cls=ClusterCommand)
@click.option(
    "--sort", type=click.Choice(list(ORDERS)), default="cpu", help="Sort order of the resources."
)
@click.option(
    "--once", is_flag=True, help="Print one screen and exit (the default without a terminal)."
)
@output_option("text", "json")
@click.pass_obj
def command(cli: CliContext, sort: str, once: bool, output: str) -> None:
    """Show the live state, CPU use and memory use of servers and resources.

    The keys c, m and n sort by CPU, memory and name; q quits.
    """
    live = not once and output == "text" and sys.stdout.isatty() and sys.stdin.isatty()

    async def work() -> None:
        async with connected(cli) as connection:
            cluster = await read_cluster_state(connection)
            servers = [ref.name for ref in cluster.refs("Server")]
            query = LogQuery(topic="usage", follow=live)
            async with asking(connection, servers, query, lambda _: None) as answers:
                screen = _Screen(connection, cluster, answers, sort, cli.style)
                if live:
                    await screen.run()
                    return
                for server, note in sorted((await answers.first()).notes.items()):
                    click.echo(clean(f"{server}: {note}"), err=True)
                click.echo("\n".join(await screen.lines(output)))

    asyncio.run(work())


class _Screen:
    def __init__(
        self, connection: Connection, state: ClusterState, usage: Answers, order: str, style: Style
    ) -> None:
        self._connection, self._cluster, self._answers = connection, state, [usage]
        self._asked = set(state.refs("Server"))
        self._order, self._style = order, style
        self._key, self._ended = asyncio.Event(), False

    async def lines(self, output: str = "text") -> list[str]:
        health = cluster_health(self._cluster, await self._connection.store.members())
        usage = {name: batch.usage for name, batch in self._latest().items() if batch.usage}
        shown = top_json(health, usage, self._order)
        if output == "json":
            return [json.dumps(shown, indent=2)]
        return top_lines(self._connection.settings.cluster, health, shown, self._style)

    async def run(self) -> None:
        with _terminal(self._pressed):
            async with asyncio.TaskGroup() as tasks:
                following = tasks.create_task(self._follow())
                while not self._ended:
                    self._key.clear()
                    await self._draw()
                    with suppress(TimeoutError):
                        async with asyncio.timeout(REFRESH_S):
                            await self._key.wait()
                following.cancel()

    async def _follow(self) -> None:
        async with AsyncExitStack() as inquiries:
            while True:
                states = follow(self._connection, on_silence=lambda _: None)
                with suppress(StoreError):  # `_draw` says so
                    async with aclosing(states):
                        async for cluster in states:
                            self._cluster = cluster
                            await self._ask_newcomers(inquiries)
                await self._connection.clock.sleep(REFRESH_S)

    async def _ask_newcomers(self, inquiries: AsyncExitStack) -> None:
        """Request usage data from servers that joined after the earlier requests."""
        if new := set(self._cluster.refs("Server")) - self._asked:
            query = LogQuery(topic="usage", follow=True)
            inquiry = asking(self._connection, (ref.name for ref in new), query, lambda _: None)
            self._answers.append(await inquiries.enter_async_context(inquiry))
            self._asked |= new

    def _latest(self) -> dict[str, LogBatch]:
        return {name: batch for one in self._answers for name, batch in one.latest.items()}

    async def _draw(self) -> None:
        try:
            await self._connection.store.get(self._connection.keys.head)
            lines = await self.lines()
            latest = sorted(self._latest().items())
            lines[1:1] = [clean(f"  {name}: {batch.note}") for name, batch in latest if batch.note]
        except StoreError:  # an old picture would look like a healthy cluster
            lines = [self._style.mark("critical", "the store does not answer: clusterctl status")]
        room = max(1, shutil.get_terminal_size().lines - 1)
        more = f"{len(lines) - room} more lines; " if len(lines) > room else ""
        lines = [
            *lines[:room],
            f"{more}sorted by {self._order} (c: cpu, m: memory, n: name, q: quit)",
        ]
        sys.stdout.write("\x1b[H" + "\x1b[K\n".join(lines) + "\x1b[J")
        sys.stdout.flush()

    def _pressed(self, key: bytes) -> None:
        self._ended |= key in (b"q", b"")
        self._order = {name[:1].encode(): name for name in ORDERS}.get(key, self._order)
        self._key.set()


@contextmanager
def _terminal(pressed: Callable[[bytes], None]) -> Iterator[None]:
    """Switch the terminal to full screen and single-key input, and restore it afterwards."""
    keyboard, loop = sys.stdin.fileno(), asyncio.get_running_loop()
    before = termios.tcgetattr(keyboard)
    tty.setcbreak(keyboard)
    loop.add_reader(keyboard, lambda: pressed(os.read(keyboard, 1)))
    loop.add_signal_handler(signal.SIGTERM, pressed, b"q")
    sys.stdout.write(_ENTER)
    try:
        yield
    finally:
        loop.remove_reader(keyboard)
        termios.tcsetattr(keyboard, termios.TCSADRAIN, before)
        sys.stdout.write(_LEAVE)
        sys.stdout.flush()
