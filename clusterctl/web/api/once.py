"""Makes a change idempotent, even if its request is repeated or sent to several servers.

The write that commits the change also stores a receipt and an audit entry, in one transaction. So a
server crash leaves either all three or none. For a step outside the store, the receipt is stored
first; see `Attempt.begin`.
"""

import secrets
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any, cast

from clusterctl.access.vault import Kept, digest
from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.web.api.visit import Visit
from reconciler.ports.store import CommitResult, Put, Store, StoreError, Transaction, Unchanged
from reconciler.spec_revisions import Conflict

KEEP_S = 24 * 3600.0
MAX_KEY_LENGTH = 200
TURNS = 5


class Receipt(Kept):
    """The stored record of a request and its result.

    Its key is access/receipts/<digest of the caller and the idempotency key>.
    """

    asked: str
    result: str
    is_done: bool = True


class _Overtaken(Exception):
    """Raised if a duplicate request, or another one for the same target, was committed first."""


class Attempt:
    """One attempt to make a change.

    The attempt fails if another request for the same target was stored meanwhile. `turn` is the
    comparison that detects this.
    """

    def __init__(self, visit: Visit, key: str, asked: str, turn: Unchanged) -> None:
        self._visit, self._key, self._asked, self._turn = visit, key, asked, turn
        self.entry = ("", "", "")
        """Action, target and detail for the audit."""
        self.revision = 0
        self.has_begun = False
        self._compares: tuple[Unchanged, ...] = (Unchanged(key, 0), turn)

    async def begin(self) -> None:
        """Consume the idempotency key before an irreversible step outside the store."""
        connection = self._visit.connection
        record = Receipt(asked=self._asked, result="", is_done=False)
        receipt = await self._visit.site.vault.leased(self._key, record, KEEP_S)
        claim = Transaction(self._compares, (receipt,), guard=self._key)
        done = await connection.store.commit(claim, timeout_s=connection.settings.timeout_s)
        if not done.succeeded:
            raise _Overtaken
        self.has_begun, self._compares = True, (Unchanged(self._key, done.revision),)

    def connection(self, prefix: str, result: Callable[[Put], str]) -> Connection:
        """Return a connection that stores the receipt with its first write under `prefix`."""
        real, attempt = self._visit.connection, self

        class Recording:
            def __getattr__(self, name: str) -> Any:
                return getattr(real.store, name)

            async def commit(self, transaction: Transaction, **limits: float) -> CommitResult:
                for one in () if attempt.revision else transaction.operations:
                    if isinstance(one, Put) and one.key.startswith(prefix):
                        return await attempt.commit(transaction, result(one))
                return await real.store.commit(transaction, **limits)

        return replace(real, store=cast(Store, Recording()))

    async def commit(self, transaction: Transaction, result: str) -> CommitResult:
        visit, ours = self._visit, self._compares
        record = Receipt(asked=self._asked, result=result)
        receipt = await visit.site.vault.leased(self._key, record, KEEP_S)
        action, target, detail = self.entry
        entry = await visit.auditor.entry(action, target, f"{result} {detail}".strip())
        writes = (*transaction.operations, receipt, entry, Put(self._turn.key, b"", receipt.lease))
        whole = Transaction((*transaction.compares, *ours), writes, guard=self._key)
        connection = visit.connection
        done = await connection.store.commit(whole, timeout_s=connection.settings.timeout_s)
        if done.succeeded:
            self.revision = done.revision
            return done
        for compare in ours:
            found = done.found.get(compare.key)
            if (found.mod_revision if found else 0) != compare.mod_revision:
                raise _Overtaken
        return done


async def once(
    visit: Visit, key: str, asked: str, target: str, work: Callable[[Attempt], Awaitable[str]]
) -> tuple[str, bool]:
    """Run `work` at most once per idempotency key.

    Return its result, and whether that result comes from an earlier request with the same key.
    `asked` is the whole request as text. Without a key, every request counts as new.
    """
    if len(key) > MAX_KEY_LENGTH:
        raise Failure(f"the idempotency key exceeds {MAX_KEY_LENGTH} characters", ExitCode.USAGE)
    vault, asked = visit.site.vault, digest(asked)
    key = vault.key("receipts", digest(visit.caller.name, key or secrets.token_hex(16)))
    turn_key = vault.key("turns", digest(target))
    visit.site.changes.take(visit.caller.name)
    for _ in range(TURNS):
        turn = await visit.connection.store.get(turn_key)
        if (found := await visit.connection.store.get(key)) is not None:
            return _earlier_result(Receipt.from_bytes(found.value), asked), True
        attempt = Attempt(visit, key, asked, Unchanged(turn_key, turn.mod_revision if turn else 0))
        try:
            return await _carry_out(visit, attempt, work), False
        except _Overtaken:
            continue
        except (Failure, Conflict):
            # The obstacle may be the result of a duplicate of this request.
            if (
                attempt.revision
                or attempt.has_begun
                or await visit.connection.store.get(key) is None
            ):
                raise
    raise Failure(f"conflict: concurrent changes to {target}", ExitCode.CONFLICT, "try again")


def _earlier_result(receipt: Receipt, asked: str) -> str:
    if receipt.asked != asked:
        raise Failure("this idempotency key was used for another request", ExitCode.CONFLICT)
    if not receipt.is_done:
        raise Failure(
            "this request was started before, and its outcome is unknown; it is not repeated",
            ExitCode.CONFLICT,
            "clusterctl fence test",
        )
    return receipt.result


async def _carry_out(
    visit: Visit, attempt: Attempt, work: Callable[[Attempt], Awaitable[str]]
) -> str:
    result = await work(attempt)
    if not attempt.revision:  # there was nothing to store, and a repetition must not find more
        await attempt.commit(Transaction((), ()), result)
    elif visit.site.live.latest is not None:  # so that the caller's next look shows the change
        with suppress(StoreError):
            await visit.site.live.until(lambda view: view.revision >= attempt.revision, 2.0)
    return result
