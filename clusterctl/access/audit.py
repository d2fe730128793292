"""Keeps the audit log. Where possible, a change and its entry are stored in one transaction."""

import secrets
import sys
from dataclasses import dataclass
from typing import Literal

from clusterctl.access.roles import Caller
from clusterctl.access.vault import Kept, Vault
from clusterctl.views.group import iso
from reconciler.ports.store import Put, StoreError
from specs.document import Model

Kind = Literal["change", "login", "refusal"]
MOST: dict[Kind, int] = {"change": 10_000, "login": 2000, "refusal": 2000}
"""Separate limits for each kind of entry, so that failed logins cannot evict recorded changes."""

TRIM_EVERY = 100
MAX_TEXT_LENGTH = 500


class AuditEntry(Model, extra="ignore"):
    """One entry of the audit log: an action that a user performed, or that was refused."""

    at: str
    kind: Kind
    who: str
    method: str
    client: str
    server: str
    action: str
    target: str
    detail: str


class _Stored(Kept):
    entry: AuditEntry


@dataclass(frozen=True, slots=True)
class Auditor:
    """Writes the audit entries of one caller.

    `client` is the caller's address, and `server` is the server that received the request.
    """

    vault: Vault
    caller: Caller
    client: str
    server: str

    async def entry(
        self, action: str, target: str = "", detail: str = "", kind: Kind = "change"
    ) -> Put:
        """Return the store operation for an audit entry, to add to the change's transaction."""
        if secrets.randbelow(TRIM_EVERY) == 0:  # by chance, since commands keep no count
            await self.vault.trim(self.vault.key("audit", kind, ""), MOST[kind])
        entry = AuditEntry(
            at=iso(self.vault.connection.clock.wall()) or "",
            kind=kind,
            who=self.caller.name[:MAX_TEXT_LENGTH],
            method=self.caller.method,
            client=self.client,
            server=self.server,
            action=action[:MAX_TEXT_LENGTH],
            target=target[:MAX_TEXT_LENGTH],
            detail=detail[:MAX_TEXT_LENGTH],
        )
        key = self.vault.key("audit", kind, secrets.token_hex(10))
        return Put(key, _Stored(entry=entry).to_bytes())

    async def note(
        self, action: str, target: str = "", detail: str = "", kind: Kind = "change"
    ) -> None:
        """Write a standalone entry to the store, or to this server's log if that fails."""
        put = await self.entry(action, target, detail, kind)
        try:
            await self.vault.write(put)
        except StoreError:
            log_unstored(put)


def log_unstored(entry: Put) -> None:
    print(entry.value.decode(), file=sys.stderr, flush=True)


async def read_audit(vault: Vault, who: str = "") -> list[AuditEntry]:
    """Return the audit entries, newest first.

    They are ordered by store revision, not by timestamp.
    """
    found = await vault.all(vault.key("audit"), _Stored)
    return [one.entry for one in reversed(found.values()) if who in ("", one.entry.who)]
