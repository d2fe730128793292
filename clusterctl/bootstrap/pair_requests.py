"""Changes a pair on behalf of commands, and waits for the result."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from clusterctl.bootstrap.pair_members import why_needed
from clusterctl.bootstrap.pairing import PairChange
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.views.cluster_state import read_cluster_state
from clusterctl.views.pair import PairState, Protection, protection, why_no_spare
from reconciler.decide.actions import Advice

if TYPE_CHECKING:
    from clusterctl.client.connection import Connection
    from specs.loading.load import TypeCatalogue

ASK_EVERY_S = 0.3
WAIT_S = 60.0

Tell = Callable[[str], None]


async def until_done(
    step: Callable[[], Awaitable[Advice | None]], wait_s: float, tell: Tell = lambda _: None
) -> None:
    """Repeat a step until it returns None, and tell what it waits for. Raises `Failure` (7)."""
    loop, told = asyncio.get_running_loop(), ""
    deadline = loop.time() + wait_s
    while (waiting := await step()) is not None:
        if loop.time() >= deadline:
            text = f"not within {wait_s:g} s: {waiting.text}"
            raise Failure(text, ExitCode.TIMEOUT, waiting.next_command)
        if waiting.text != told:
            tell(f"waiting: {(told := waiting.text)}")
        await asyncio.sleep(ASK_EVERY_S)


def refuse(advice: Advice | None) -> None:
    """Raise `Failure` (exit 5) if there is a reason."""
    if advice is not None:
        raise Failure(f"refused: {advice.text}", ExitCode.REFUSED, advice.next_command)


async def turn_on(
    connection: "Connection", change: PairChange, types: "TypeCatalogue", wait_s: float, tell: Tell
) -> Protection:
    """Request a pair, and wait until both servers are armed. Raises `Failure`."""
    reached = Protection(PairState.UNPROTECTED)

    async def step() -> Advice | None:
        nonlocal reached
        cluster = await read_cluster_state(connection, ("Server", "Group"), types)
        specs, records = cluster.specs, cluster.records
        if specs is None or (found := protection(specs, records)) is None:
            text = "refused: a pair needs exactly two servers"
            raise Failure(text, ExitCode.REFUSED, "clusterctl get servers")
        refuse(found.missing if found.state is PairState.FORKED else None)
        if records.spare is None or not records.spare.wanted:
            await change.request(wanted=True)
            return Advice("the request is being recorded", "clusterctl status")
        situation = await change.read()
        is_settled = situation is not None and not (situation.has_spare or situation.record.joining)
        if situation and is_settled and (lacks := why_no_spare(specs, records, situation.voters)):
            text = f"the cluster will become a pair by itself after this is fixed: {lacks.text}"
            raise Failure(text, ExitCode.FAILED, lacks.next_command)
        reached = found
        return found.missing if found.state is PairState.UNPROTECTED else None

    await until_done(step, wait_s, tell)
    return reached


async def turn_off(change: PairChange, wait_s: float, tell: Tell) -> None:
    """Remove the spare for good. Raises `Failure`: exit 5 while the store needs the spare."""
    if (found := await change.read()) is not None:
        refuse(why_needed(found))
    await until_done(change.turn_off, wait_s, tell)
