"""Carries out operators' requests about a mirror with DRBD.

The requests are the same as for the built-in engine (`reconciler.mirror.commands`). `drbd` calls
this with the mirror locked.
"""

import time
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any

from reconciler.adapters.linux.drbd_side import DrbdSide
from reconciler.drbd import comparison
from reconciler.drbd.comparison import Comparison
from reconciler.drbd.state import State
from reconciler.ports.host import HostError

_SERVES = "this side is the primary: send the request to the other side"


@dataclass(frozen=True, slots=True)
class Request:
    """An operator's request about a DRBD mirror, with the side of the mirror that it concerns."""

    side: DrbdSide
    state: State
    fields: Mapping[str, Any]

    def require_confirmation(self) -> None:
        """Raise `HostError` unless the request repeats the resource's name."""
        if self.fields.get("confirm") != self.side.name:
            raise HostError("the resource's name must be repeated in 'confirm'")


async def carry_out(side: DrbdSide, state: State, request: Mapping[str, Any]) -> Mapping[str, Any]:
    """Carry out an operator's request on a DRBD mirror, and return the answer.

    Raises `HostError` if the request is impossible now, or is not supported with DRBD.
    """
    what = str(request.get("do"))
    if what not in _REQUESTS:
        raise HostError(f"the DRBD engine does not support {what!r}")
    return await _REQUESTS[what](Request(side, state, request)) or {}


async def _verify(request: Request) -> None:
    if reason := comparison.why_not(request.state):
        raise HostError(reason)
    generation = (await request.side.generations()).current
    # Start from the first block, even after an interrupted run.
    await request.side.admin("--", "--start=0", "verify")
    repair = request.fields.get("do") == "resync"
    begun = Comparison(str(request.fields.get("id", "")), generation, repair)
    request.side.note(check=begun.to_json())


async def _resync(request: Request) -> None:
    how = request.fields.get("how", "full")
    if how == "difference":
        if request.state.connection == "StandAlone":
            await request.side.admin("connect")
        return
    if how == "checksum":
        await _verify(request)
        return
    if not request.state.serves:
        raise HostError("this side is not the primary: send the request to the other side")
    if not request.state.connected:
        raise HostError("the other side is not connected")
    # From then on, the other side knows that it cannot be promoted. The record is updated later.
    await request.side.admin("invalidate-remote")


async def _discard(request: Request) -> None:
    if request.state.serves:
        raise HostError("this side is the primary: its data cannot be discarded")
    request.require_confirmation()
    request.side.split.unlink(missing_ok=True)
    if request.state.connection != "StandAlone":
        await request.side.part()
    await request.side.admin("connect", "--discard-my-data")


async def _accept(request: Request) -> Mapping[str, Any]:
    if request.state.serves:
        raise HostError("this side is already the primary")
    request.require_confirmation()
    if request.state.disk not in ("UpToDate", "Consistent"):
        raise HostError(f"DRBD cannot promote this side, whose disk state is {request.state.disk}")
    request.side.note(isolated=False)
    return {"generation": (await request.side.generations()).current}


async def _isolate(request: Request) -> None:
    if request.state.serves:
        raise HostError(_SERVES)
    until = time.time() + float(request.fields["seconds"])
    request.side.note(isolated=True, isolated_until=until)
    if request.state.connection != "StandAlone":
        await request.side.part()


async def _rejoin(request: Request) -> None:
    request.side.note(isolated=False)
    if request.state.connection == "StandAlone":
        await request.side.admin("connect")


_REQUESTS: Mapping[str, Callable[[Request], Awaitable[Mapping[str, Any] | None]]] = {
    "verify": _verify,
    "resync": _resync,
    "discard": _discard,
    "accept": _accept,
    "isolate": _isolate,
    "rejoin": _rejoin,
}
