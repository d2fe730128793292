"""Translates DRBD's states, and decides when a primary must update the mirror's record in etcd.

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
DISK_FAILED = "the disk below the DRBD device has failed"
_FOLLOWING = ("Consistent", "UpToDate")


@dataclass(frozen=True, slots=True)
class Ask:
    """A request to record in the store which sides are up to date: this one, both, or the peer.

    `hold` means that the agent must suspend writes until the request is answered, because DRBD does
    not do so itself.
    """

    kind: Literal["alone", "both", "peer"]
    generation: str
    hold: bool = False


def header_of(
    name: str, state: State, ids: Generations, *, begun: str, isolated_until: float | None
) -> Header:
    """Convert DRBD's state to the `Header` that the built-in mirror engine uses.

    `isolated_until` is the wall-clock time until which this side is a snapshot, or None. `begun` is
    a generation ID that this side created for its first start, before anything was written.

    Older generation IDs are reported as pending, because the mirror's record may name an ancestor
    of the current generation, which contains all of the ancestor's data. A stale side is still
    rejected, because the record does not list it. A secondary is never reported to have lost the
    order of writes, because DRBD itself marks the blocks that a lost server may not have flushed.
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
    """What this side knows about the mirror's record in the store, kept while DRBD runs.

    `alone` means that the record lists only this side, and that DRBD has been told so. `told` is
    the generation sent with the last request to change the record. `both` means that the record
    listed both sides after that request. `held` means that writes were suspended for a request and
    have not been resumed. `repairs` means that the connected sides were found to differ, so they
    must reconnect.
    """

    alone: bool
    told: str = ""
    both: bool = False
    held: bool = False
    repairs: bool = False


def question(state: State, ids: Generations, known: Known) -> Ask | None:
    """Return the request, if one is due, to change which sides the store lists as up to date."""
    if not state.serves:
        return None
    if state.disk in WITHOUT_DISK:
        # DRBD acknowledges what only the peer has written, so this disk is stale if it returns.
        is_peer_whole = not state.connected or state.peer_disk == "UpToDate"
        return Ask("peer", "") if is_peer_whole and not known.alone else None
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
    """Return whether the mirror's record may list both sides as up to date.

    Call this after removing the marker file that lets DRBD continue alone. Only from then on does
    DRBD freeze I/O when it loses the peer. A peer that was lost earlier may have missed writes.
    """
    return state.serves and state.both_current and ids.current == asked.generation


def stands_still(state: State, *, held: bool) -> bool:
    """Return whether writes are suspended by DRBD's fencing policy or by the agent (`held`).

    A suspension by an operator does not count, so that the agent never resumes it.
    """
    return "fencing" in state.suspended or (held and "user" in state.suspended)


def over(state: State, refusal: str) -> str:
    """Return why this primary can no longer serve I/O, or "" if it can or is not serving."""
    if not state.serves:
        return ""
    if refusal:
        return refusal
    return DISK_FAILED if state.disk in WITHOUT_DISK else ""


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
        said["problem"] = "DRBD is in the state StandAlone, and does not try to connect to its peer"
    return said


def stage(state: State) -> str:
    """Return the primary's replication stage ("alone", "joining", "both"), or "" on a secondary."""
    if not state.serves:
        return ""
    if state.both_current:
        return "both"
    return "joining" if state.connected else "alone"
