"""Asks this server's agent to fence its pair's other server while the store has no quorum."""

import asyncio
import secrets

from clusterctl.actions.operations import TELL_AFTER_S, who
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.local_pair import NO_AGENT, LocalPair, PairWithoutQuorum, local_pair
from clusterctl.client.objects import Ref, no_such
from clusterctl.text.notes import note
from reconciler.decide.pair.files import Reply, Request, RequestKind
from reconciler.decide.records import Operation, OperationKind, OperationPhase
from reconciler.decide.ulid import RANDOM_BYTES, ulid

POLL_S = 0.1
VALID_S = 3.0
"""A request is renewed while its command waits, so a killed command leaves no confirmation."""
LAST_REPLY_S = 3.0
"""How long a reply is still awaited after the store has regained its quorum."""

_KINDS = {
    RequestKind.FENCE: OperationKind.FENCE,
    RequestKind.CONFIRM: OperationKind.CONFIRM_FENCE,
}


async def fence_locally(
    cli: CliContext, pair: LocalPair, kind: RequestKind, server: str, why: str, timeout_s: float
) -> Operation:
    """Have the agent serve the request, and return the result as a finished operation."""
    if server not in (pair.server, pair.peer):
        raise no_such(Ref("Server", server), [Ref("Server", pair.server), Ref("Server", pair.peer)])
    if pair.condition == NO_AGENT:
        raise PairWithoutQuorum(pair)
    if pair.report is None:
        raise Failure(f"refused: {pair.advice.text}", ExitCode.REFUSED, pair.next_command)
    began = cli.clock.wall()
    request = Request(
        id=ulid(began, secrets.token_bytes(RANDOM_BYTES)),
        kind=kind,
        server=server,
        peer_boot=pair.report.peer_boot,
        until=0.0,
        who=who(),
        why=why,
    )
    reply = await _ask(cli, pair, request, timeout_s)
    return Operation(
        id=request.id,
        kind=_KINDS[kind],
        target=f"server/{server}",
        phase=OperationPhase.DONE if reply.ok else OperationPhase.FAILED,
        result=reply.text,
        next_command=reply.next_command,
        begun=reply.ok or reply.begun,
        created_wall=began,
        finished_wall=cli.clock.wall(),
    )


async def _ask(cli: CliContext, pair: LocalPair, request: Request, timeout_s: float) -> Reply:
    text = f"the store has no quorum; waiting up to {timeout_s:g} s for the agent of {pair.server}"
    notice = asyncio.get_running_loop().call_later(TELL_AFTER_S, note, text)
    withdrawn = "the request is withdrawn, but a fence that has begun continues"
    try:
        async with asyncio.timeout(timeout_s):
            return await _reply(cli, pair, request)
    except TimeoutError:
        text = f"the agent of {pair.server} has not replied within {timeout_s:g} s; {withdrawn}"
        raise Failure(text, ExitCode.TIMEOUT, "clusterctl status") from None
    except asyncio.CancelledError:
        text = f"interrupted; {withdrawn}"
        raise Failure(text, ExitCode.INTERRUPTED, "clusterctl status") from None
    finally:
        notice.cancel()
        # A restarted agent would serve it again.
        if (left := pair.files.request()) is not None and left.id == request.id:
            pair.files.save_request(None)


async def _reply(cli: CliContext, pair: LocalPair, request: Request) -> Reply:
    files, without_store_at = pair.files, cli.clock.now()
    while True:
        report, now = files.report(), cli.clock.now()
        if report is not None and report.reply is not None and report.reply.id == request.id:
            return report.reply
        if report is None or not report.is_fresh(now):
            found = local_pair(cli)
            if found is not None and found.report is None:
                raise PairWithoutQuorum(found)
        if report is not None and not report.has_store:
            without_store_at = now
        elif now - without_store_at > LAST_REPLY_S:
            text = "the store has a quorum again, so the request is withdrawn"
            raise Failure(text, ExitCode.CONFLICT, "clusterctl status")
        other = files.request()
        if other is not None and other.id != request.id and now < other.until:
            text = f"conflict: {other.who} is waiting for the result of another fence command"
            raise Failure(text, ExitCode.CONFLICT, "clusterctl status")
        files.save_request(request.model_copy(update={"until": now + VALID_S}))
        await cli.clock.sleep(POLL_S)
