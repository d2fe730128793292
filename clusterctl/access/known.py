"""Remembers the browsers and addresses from which each user has logged in.

Wrong passwords from these are counted separately, so that guessing by others does not lock the user
out. A known browser or address has no other privilege.
"""

from contextlib import suppress

from clusterctl.access.vault import Kept, Vault, digest
from clusterctl.client.failure import Failure
from reconciler.ports.store import StoreError

MAX_MARKS, MAX_USERS = 40, 2000


class Known(Kept):
    """Digests of the browser cookies and addresses from which a user has logged in, oldest first.

    The record is stored under access/known/<digest of the user name>.
    """

    marks: tuple[str, ...] = ()


def browser_mark(cookie: str) -> str:
    return digest("browser", cookie)


def address_mark(address: str) -> str:
    return digest("address", address)


def known_key(vault: Vault, name: str) -> str:
    return vault.key("known", digest(name))


async def marks_of(vault: Vault, name: str) -> tuple[str, ...]:
    found = await vault.get(known_key(vault, name), Known, or_old=True)
    return found.marks if found else ()


async def remember(vault: Vault, name: str, mark: str) -> None:
    """Remember a browser or address after a login. A failure here does not fail the login."""

    def with_mark(old: Known | None) -> Known:
        others = (one for one in (old.marks if old else ()) if one != mark)
        return Known(marks=(*others, mark)[-MAX_MARKS:])

    with suppress(StoreError, Failure):
        if not vault.is_silent and not await vault.change(known_key(vault, name), Known, with_mark):
            await vault.trim(vault.key("known"), MAX_USERS)
