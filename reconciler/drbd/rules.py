"""Translates DRBD's states to ours, and decides when a primary must update the mirror's record.

The record `run/mirrors/<resource>` is authoritative, as it is for the built-in engine. DRBD is
configured to freeze I/O whenever it loses its peer (`fencing resource-and-stonith`). It may resume
only if a marker file says that the record names only this side. Pure; called by
`adapters.linux.drbd`.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal

from reconciler.drbd.comparison import PART, Comparison
from reconciler.drbd.state import Generations, State
from reconciler.mirror.header import Header

WITHOUT_DISK = ("Diskless", "Failed", "Detaching")
_FOLLOWING = ("Consistent", "UpToDate")


@dataclass(frozen=True, slots=True)
class Ask:
    """A request to record that this side is current `alone`, or that `both` sides are.

    `hold` means that the agent must suspend writes until the request is answered, because DRBD does
    not do so itself.
    """

    kind: Literal["alone", "both"]
    generation: str
    hold: bool = False


def header_of(
    name: str, state: State, ids: Generations, *, begun: str, isolated_until: float | None
) -> Header:
    """Return DRBD's state as a header of the built-in engine.

    `isolated_until` is a wall-clock second, or None if this side is not a snapshot. `begun` is an
    ID that this side generated for its first start, before anything was written.

    Older IDs count as pending: the record may name the ancestor of a newer generation, which
    contains all of its data. A stale side is rejected because the record does not list it. DRBD
    itself marks what a lost server may not have flushed, so a secondary never loses the order of
    writes.
    """
    fresh = ids.never_written or (bool(begun) and ids.current == begun)
    older = tuple(one for one in (ids.base, *ids.history) if one)
    return Header(
        resource=name,
        size=state.size,
        current=ids.current,
        pending=older,
        bases=older[:1],
        history=older[1:],
        consistent=fresh or state.disk in _FOLLOWING,
        clean=not (ids.was_primary and not state.serves),
        primary=ids.was_primary,
        fresh=fresh,
        isolated=isolated_until is not None,
        isolated_until=isolated_until or 0.0,
        order_kept=False,
    )


@dataclass(frozen=True, slots=True)
class Known:
    """What this side knows about the record. It is kept for as long as DRBD runs.

    `alone`: the record names only this side, and DRBD knows that. `told` is the generation of the
    last request. `both`: the record named both sides after that. `held`: writes were suspended for
    a request and have not been resumed. `repairs`: both sides are connected but were found to
    differ, so they must reconnect.
    """

    alone: bool
    told: str = ""
    both: bool = False
    held: bool = False
    repairs: bool = False


def question(state: State, ids: Generations, known: Known) -> Ask | None:
    """Return the change of the record that this side must request now, if any."""
    if not state.serves:
        return None
    if known.alone:
        if known.told != ids.current or stands_still(state, held=known.held):
            # DRBD begins a generation by itself when it goes on without the other side
            return Ask("alone", ids.current)
        return Ask("both", ids.current) if state.both_current and not state.suspended else None
    if "fencing" in state.suspended:
        return Ask("alone", ids.current)
    if not state.both_current:
        # For example, the peer is connected but has lost its disk. DRBD would continue.
        return Ask("alone", ids.current, hold=True)
    if known.repairs:
        return Ask("alone", ids.current, hold=True)
    # An agent exited while recording both sides, so restart from a known state.
    return None if known.both else Ask("alone", ids.current)


def may_name_both(state: State, ids: Generations, asked: Ask) -> bool:
    """Return whether the record may name both sides. Call it after removing the marker file.

    From then on DRBD freezes when it loses the peer. A peer that was lost earlier may have missed
    writes.
    """
    return state.serves and state.both_current and ids.current == asked.generation


def stands_still(state: State, *, held: bool) -> bool:
    """Return whether writes are suspended for us. We never resume what an operator suspended."""
    return "fencing" in state.suspended or (held and "user" in state.suspended)


def over(state: State, refusal: str) -> str:
    """Return why the primary has ended, or "" if it has not."""
    if not state.serves:
        return ""
    if refusal:
        return refusal
    return "its disk failed" if state.disk in WITHOUT_DISK else ""


def details(
    state: State,
    *,
    peer: str,
    address: str,
    asynchronous: bool,
    split: bool,
    limit: int,
    comparison: Comparison | None = None,
) -> Mapping[str, Any]:
    """Return the status for display, in the format of `reconciler.mirror.commands.full_status`."""
    said: dict[str, Any] = {
        "engine": "drbd",
        "peer": peer,
        "address": address,
        "connected": state.connected,
        "asynchronous": asynchronous,
        "bytes_to_copy": state.out_of_sync,
        "stage": stage(state),
        "limit": limit,
        "problem": "",
        "drbd": f"{state.connection} {state.role}/{state.peer_role} "
        f"{state.disk}/{state.peer_disk} {state.replication}",
    }
    if comparison is not None:
        said["verify"] = {**comparison.to_json(), "part": PART}
    if split:
        said["verdict"] = "split-brain"
        said["verdict_reason"] = (
            "both sides have data that the other one lacks; an operator must discard one of them"
        )
    elif state.connection == "StandAlone":
        said["problem"] = "it stands alone: DRBD does not try to connect to the other side"
    return said


def stage(state: State) -> str:
    """Return the primary's stage (alone, joining, both), or "" on a secondary."""
    if not state.serves:
        return ""
    if state.both_current:
        return "both"
    return "joining" if state.connected else "alone"
