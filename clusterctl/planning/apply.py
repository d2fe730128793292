"""Applies a plan: stops running objects that the plan removes, then stores one revision.

The stops come first because a renamed group or resource could otherwise start on another server
while the old one still has the address or the disk.
"""

import asyncio

from clusterctl.actions.operations import DEFAULT_WAIT_S, finished, request
from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure, explained
from clusterctl.planning.changes import guard_removals, short
from clusterctl.planning.plan import Plan
from clusterctl.planning.rules.withheld_resources import check_withheld
from clusterctl.text.table import clean
from clusterctl.views.cluster_state import read_run
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import OperationKind, OperationPhase
from reconciler.ports.store import Indeterminate, StoreError
from reconciler.repository import Conflict, RepositoryError


async def apply_plan(
    connection: Connection,
    plan: Plan,
    *,
    author: str,
    message: str = "",
    stop_timeout_s: float = DEFAULT_WAIT_S,
    confirmed: bool = False,
) -> int:
    """Apply the plan and return the revision that is then current.

    Raises the plan's refusal if it has one, or `Conflict` if the specs have changed since the plan
    was made. In both cases nothing was done. A `Failure` after the first stop names the objects
    that were stopped.
    """
    if plan.refusal is not None:
        raise plan.refusal
    if not confirmed:
        refuse_unconfirmed(plan)
    if not plan.stops:
        try:
            return await _store(connection, plan, author, message)
        except asyncio.CancelledError:
            text = "interrupted; the change may have been stored"
            raise Failure(text, ExitCode.INTERRUPTED, "clusterctl history") from None
    asked = await stop_first(connection, plan, stop_timeout_s)
    try:
        return await _store(connection, plan, author, message)
    except (RepositoryError, StoreError, asyncio.CancelledError) as error:
        unsure = isinstance(error, Indeterminate | asyncio.CancelledError)
        state = "the specs may be unchanged" if unsure else "the specs are unchanged"
        raise _left_stopped(error, asked, state) from None


def refuse_unconfirmed(
    plan: Plan, how: str = "correct the change, or confirm it with --yes"
) -> None:
    """Raise `Failure` (5) if a missing confirmation is the only thing that blocks the plan."""
    if plan.holds and plan.refusal is None:
        lines = (clean(f"refused: {hold.text}") for hold in plan.holds)
        raise Failure("\n".join(lines), ExitCode.REFUSED, how)


async def stop_first(
    connection: Connection, plan: Plan, stop_timeout_s: float = DEFAULT_WAIT_S
) -> list[str]:
    """Stop the running objects that the plan removes or moves, and return their names."""
    head = await connection.repository.head()
    if head is None or head.revision != plan.revision:
        raise Conflict("somebody applied a change since the plan was made")
    asked: list[str] = []
    try:
        await _stop(connection, plan, asked, stop_timeout_s)
        _check_stopped(plan, await read_run(connection))
    except (Failure, StoreError, asyncio.CancelledError) as error:
        raise _left_stopped(error, asked, "the specs are unchanged") from None
    return asked


def _check_stopped(plan: Plan, records: StoredRecords) -> None:
    """Raise `Failure` (5) if something still runs, or a stop has left a resource partly active."""
    if new := [hold for hold in check_withheld(plan.proposal, records) if hold not in plan.holds]:
        raise Failure("\n".join(f"refused: {hold.text}" for hold in new), ExitCode.REFUSED)
    guard_removals(plan.proposal, records)


async def _stop(connection: Connection, plan: Plan, asked: list[str], timeout_s: float) -> None:
    """Request all stops at once, so that the coordinator can stop dependent groups in order."""
    operations = []
    for target in map(short, plan.stops):
        asked.append(target)
        why = "its spec is about to be removed or moved"
        operations.append(await request(connection, OperationKind.STOP, target, why=why))
    for operation in operations:
        ended = await finished(connection, operation, timeout_s)
        if ended.phase is not OperationPhase.DONE:
            raise Failure(f"{ended.target} did not stop: {ended.result}", ExitCode.FAILED)


def _left_stopped(error: BaseException, asked: list[str], state: str) -> Failure:
    cause = explained(error) or Failure(str(error), ExitCode.FAILED)
    starts = "; ".join(f"clusterctl start {target}" for target in asked)
    return Failure(
        f"{cause.message}\n{state}, but a stop was requested for {', '.join(asked)}",
        cause.code,
        f"repeat the command, or start them again: {starts}",
    )


async def _store(connection: Connection, plan: Plan, author: str, message: str) -> int:
    proposal, repository = plan.proposal, connection.repository
    if plan.rollback_to is not None:
        return await repository.rollback(
            plan.rollback_to, author=author, message=message, expected_head=plan.head
        )
    if proposal.nothing:
        return plan.revision
    return await repository.apply(
        proposal.texts,
        files=proposal.files,
        source=plan.request.source,
        author=author,
        message=message,
        expected_head=plan.head,
        remove={str(ref) for ref in proposal.removed},
        force=plan.request.force,
    )
