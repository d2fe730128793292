"""Shows the cluster during a demo: a line for each change, and on a terminal a table below."""

import asyncio
import os
import shutil
import sys
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager

from clusterctl.client.connection import CliContext, connected
from clusterctl.text.columns import width
from clusterctl.text.notes import note, say
from clusterctl.text.style import Style
from clusterctl.text.table import table
from clusterctl.views.cluster_state import ClusterState, follow
from reconciler.ports.store import StoreError

FIRST_S = 10.0
"""How long a demo waits for the first state of the cluster."""

WIDTH = 78
REFRESH_S = 0.1

More = Callable[[ClusterState, Style], tuple[str, ...]]


def _no_more(cluster: ClusterState, style: Style) -> tuple[str, ...]:  # noqa: ARG001
    return ()


@asynccontextmanager
async def live_table(
    cli: CliContext,
    kinds: Sequence[str] = (),
    more: More = _no_more,
    count: Callable[[], str] = str,
) -> AsyncIterator[None]:
    """Display the live cluster state while the `with` block runs.

    Entering the block waits only until the first state has been read.

    `more` returns additional table cells, and `kinds` names the specs that it needs. `count`
    returns the text of a running counter.
    """
    terminal = sys.stdout.isatty() and os.environ.get("TERM") != "dumb"
    screen = _Screen(terminal, cli.style, more, count)
    task = asyncio.create_task(_show(cli, kinds, screen))
    refresh = asyncio.create_task(screen.refresh())
    try:
        await asyncio.wait({task, asyncio.ensure_future(screen.began.wait())}, timeout=FIRST_S)
        screen.restart_clock()
        yield
    finally:
        task.cancel()
        refresh.cancel()
        await asyncio.gather(task, refresh, return_exceptions=True)
        screen.draw()


async def _show(cli: CliContext, kinds: Sequence[str], screen: "_Screen") -> None:
    types = cli.types() if kinds else None
    while True:
        try:
            async with connected(cli) as connection:
                # The demo ends a store member on purpose, so do not report its silence.
                states = follow(connection, kinds, types, on_silence=lambda _: None)
                async for cluster in states:
                    screen.update(cluster)
        except StoreError as error:
            # Continue, because outages of the store are a part of the demo.
            screen.print(f"  the store does not answer: {error}", err=True)
            await asyncio.sleep(0.2)


class _Screen:
    """Prints one line for each change, and on a terminal the current state below them.

    The first line shows all table cells. Each later line shows only the cells that changed.
    """

    def __init__(self, terminal: bool, style: Style, more: More, count: Callable[[], str]) -> None:
        self._style, self._more, self._count = style, more, count
        self._last: tuple[str, ...] = ()
        self._table: list[str] = []
        self._since = time.monotonic()
        self.began = asyncio.Event()
        self._is_terminal = terminal
        self._drawn: list[str] = []

    def restart_clock(self) -> None:
        self._since = time.monotonic()

    def update(self, cluster: ClusterState) -> None:
        added = self._more(cluster, self._style)
        cells = (*_cells(cluster, self._style), *added)
        self._table = [*_table(cluster, self._style), *(("", *added) if added else ())]
        if cells != self._last:
            new = [cell for cell in cells if cell not in self._last]
            self._say(tuple(new) or cells)
        self._last = cells
        self.began.set()

    def _say(self, cells: tuple[str, ...]) -> None:
        seconds = time.monotonic() - self._since if self.began.is_set() else 0.0
        self.print("\n".join(change_lines(seconds, (*cells, self._count()))))

    def print(self, text: str, *, err: bool = False) -> None:
        """Print text above the table."""
        self._replace([])
        (note if err else say)(text)
        self.draw()

    async def refresh(self) -> None:
        while self._is_terminal:
            self.draw()
            await asyncio.sleep(REFRESH_S)

    def draw(self) -> None:
        if self._is_terminal:
            # The cursor cannot return to lines that have scrolled out of the window.
            room = shutil.get_terminal_size().lines - 1
            self._replace(["", *self._table, self._count()][:room])

    def _replace(self, lines: list[str]) -> None:
        if lines != self._drawn:
            up = f"\x1b[{len(self._drawn)}F" if self._drawn else ""
            text = "".join(f"{line}\n" for line in lines)
            # Wrapping is off meanwhile, so that each line takes exactly one row.
            say(f"{up}\x1b[J\x1b[?7l{text}\x1b[?7h", end="")
            self._drawn = lines


def change_lines(seconds: float, cells: Sequence[str]) -> list[str]:
    """Return a change as lines of at most 80 columns, which break between cells.

    `  0.23 s  web ● online on n1   n2 ▲ suspect`
    """
    lines = [f"  {seconds:6.2f} s "]
    for cell in filter(None, cells):
        if width(lines[-1]) + width(cell) > WIDTH and lines[-1].strip():
            lines.append(" " * 11)
        lines[-1] += f" {cell}  "
    return [line.rstrip() for line in lines]


def _cells(cluster: ClusterState, style: Style) -> tuple[str, ...]:
    groups = []
    for ref in cluster.refs("Group"):
        view = cluster.group(ref.name)
        groups.append(f"{ref.name} {style.mark(str(view.phase))} on {view.owner or 'no server'}")
    servers = []
    for ref in cluster.refs("Server"):
        state = cluster.server(ref.name).state
        servers.append(f"{ref.name} {style.mark(state)}")
    return (*groups, *servers)


def _table(cluster: ClusterState, style: Style) -> list[str]:
    rows = []
    for ref in cluster.refs("Server"):
        view = cluster.server(ref.name)
        heard = " ".join(view.heard_by) or "-"
        rows.append((view.name, style.mark(view.state), ",".join(view.groups) or "-", heard))
    groups = []
    for ref in cluster.refs("Group"):
        group = cluster.group(ref.name)
        state = style.mark(str(group.phase))
        groups.append((group.name, state, group.owner or "-", str(group.epoch), group.cause))
    return [
        *table(("SERVER", "STATE", "GROUPS", "HEARD BY"), rows),
        "",
        *table(("GROUP", "STATE", "ON", "EPOCH", "BECAUSE"), groups),
    ]
