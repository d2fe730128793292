"""Reads records that only the owner of a group may write, and checks the ownership."""

from typing import TypeVar

from pydantic import ValidationError

from reconciler.decide.records import Ownership, Record, Release
from reconciler.loops.state import AgentState
from reconciler.ports.store import StoreError

TIMEOUT_S = 1.0
_R = TypeVar("_R", bound=Record)


class NotRead(Exception):
    """A record could not be read, because the store did not answer or the record is invalid."""


async def read_record(state: AgentState, key: str, model: type[_R]) -> tuple[int, _R | None]:
    """Return (revision, record) of one key, or (0, None) if it does not exist.

    This asks the store itself, because the agent's cache may be stale. Raises `NotRead`.
    """
    try:
        found = await state.store.get(key, timeout_s=TIMEOUT_S)
        return (found.mod_revision, model.from_bytes(found.value)) if found else (0, None)
    except StoreError as error:
        raise NotRead(str(error)) from error
    except ValidationError as error:
        raise NotRead(f"{key} cannot be read: {error.error_count()} errors") from None


def owns(
    state: AgentState, ownership: Ownership | None, release: Release | None, epoch: int
) -> bool:
    """Return whether this server, in its current boot, still owns the group at `epoch`."""
    if ownership is None or (ownership.owner, ownership.epoch) != (state.me, epoch):
        return False
    is_released = release is not None and release.epoch >= epoch
    return ownership.boot_id == state.boot_id and not is_released
