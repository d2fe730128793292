"""Stores drafts: a user's saved but unapplied changes, and their progress in the wizard.

Each account has one draft. It is kept in the store, so it survives a logout or a server failure. It
is discarded when its author loses a permission that they had when saving it.
"""

from collections.abc import Callable, Mapping
from typing import Any, Self

from pydantic import Field

from clusterctl.access.roles import Role
from clusterctl.access.vault import Kept, digest
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.edits import Content, Edit, Edits
from clusterctl.web.api.visit import Visit
from reconciler.spec_revisions import StoredSet

LARGEST_BYTES = 2**20
MAX_DRAFTS = 100
KEEP_S = 90 * 86400.0
_BYTES_A_CHANGE = 32 * 1024
"""Bytes that count as one change in the rate limit, since the store keeps old versions.
"""


class Draft(Kept):
    """A user's saved but unapplied changes.

    `group` is the group being set up in the wizard. `unprotected` lists the failed checks that the
    user accepted there. `role` and `groups` are the author's permissions; drafts of older versions
    lack them.
    """

    edits: dict[str, Edit] = Field(default_factory=dict)
    step: int = 1
    group: str = ""
    unprotected: tuple[str, ...] = ()
    role: Role | None = None
    groups: tuple[str, ...] = ()

    def but(self, **changes: Any) -> Self:
        return self.model_copy(update=changes)

    def with_edits(self, edits: Edits) -> Self:
        """Add edits. An object that was edited before keeps its original base version."""
        found = dict(self.edits)
        for name, edit in edits.items():
            found[name] = Edit(old=found.get(name, edit).old, new=edit.new)
        return self.but(edits={name: one for name, one in found.items() if one.old != one.new})

    def without(self, edits: Edits) -> Self:
        """Return the draft without these edits.

        Edits that another window has changed since are kept.
        """
        return self.but(edits={n: one for n, one in self.edits.items() if edits.get(n) != one})

    def pending(self, stored: StoredSet) -> dict[str, Edit]:
        """Return the edits that would still change the stored specs."""
        edits = sorted(self.edits.items())
        return {name: one for name, one in edits if one.new != Content.of(stored.objects.get(name))}

    def contents(self, stored: StoredSet) -> Mapping[str, Content]:
        """Return all objects as they would be after an apply."""
        found = {name: Content.of(item) for name, item in stored.objects.items()}
        found |= {name: edit.new for name, edit in self.edits.items()}
        return {name: one for name, one in sorted(found.items()) if one is not None}


def _key(visit: Visit) -> str:
    return visit.site.vault.key("drafts", digest(visit.caller.name))


def _own(visit: Visit, draft: Draft | None) -> Draft:
    # The rules of a Listener or a provider can take rights away without any change of an account.
    if draft is None or (draft.role and not visit.caller.covers(draft.role, draft.groups)):
        return Draft()
    return draft


async def read_draft(visit: Visit, *, or_old: bool) -> Draft:
    return _own(visit, await visit.site.vault.get(_key(visit), Draft, or_old=or_old))


async def change_draft(visit: Visit, change: Callable[[Draft], Draft]) -> None:
    """Update the caller's stored draft. Raises `Failure` if it would become too large."""
    vault = visit.site.vault

    def changed(old: Draft | None) -> Draft | None:
        new = change(_own(visit, old)).but(role=visit.caller.role, groups=visit.caller.groups)
        if (size := len(new.to_bytes())) > LARGEST_BYTES:
            text = "the draft would exceed 1 MiB; apply some of its changes first"
            raise Failure(text, ExitCode.USAGE, "clusterctl apply -f PATH")
        for _ in range(0, size, _BYTES_A_CHANGE):
            visit.site.changes.take(f"draft of {visit.caller.name}")
        is_empty = not (new.edits or new.group or new.unprotected or new.step > 1)
        return None if is_empty else vault.stamped(new, KEEP_S)

    if await vault.change(_key(visit), Draft, changed) is None:
        await vault.trim(vault.key("drafts"), MAX_DRAFTS)
