"""Tracks the progress and result of a DRBD online verification (`drbdadm verify`).

DRBD only counts differing blocks. A verification is known to have completed if both sides were
current throughout. Pure; called by `adapters.linux.drbd` and `drbd_requests`.
"""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any

from reconciler.drbd.state import Generations, State

PART = 4096
"""Number of bytes that one bit of DRBD's bitmap covers."""
_UNDER_WAY = ("VerifyS", "VerifyT")


@dataclass(frozen=True, slots=True)
class Comparison:
    """One online verification of both sides of a DRBD mirror, requested by operation `id`.

    `generation` is the data generation at the start of the verification. `done` is the number of
    bytes compared, and `different` the number of parts that differ. With `repair`, those parts are
    copied at the end. `ended` says why the verification ended, and is "" while it runs.
    """

    id: str
    generation: str
    repair: bool = False
    done: int = 0
    different: int = 0
    ended: str = ""

    def to_json(self) -> dict[str, Any]:
        return asdict(self)

    @property
    def wants_copy(self) -> bool:
        return self.repair and self.ended == "done" and self.different > 0


def noted(fields: Mapping[str, Any] | None) -> Comparison | None:
    """Restore a comparison from the output of `to_json`."""
    return Comparison(**fields) if fields else None


def under_way(state: State) -> bool:
    return state.replication in _UNDER_WAY


def why_not(state: State) -> str:
    """Return why an online verification of the DRBD mirror cannot start, or "" if it can."""
    if not state.serves:
        return "this server is not the mirror's primary: send the request to the other server"
    if not state.both_current:
        return "the mirror's other side is not in sync"
    return "a verification of the mirror is already running" if under_way(state) else ""


def looked_at(
    known: Comparison, state: State, ids: Generations, percent: float | None
) -> Comparison:
    """Return the comparison `known`, updated from DRBD's current state.

    DRBD starts a new data generation whenever it continues without its peer. A changed generation
    therefore shows that the peer was lost, even if it has reconnected since.
    """
    if known.ended:
        return known
    if not state.serves:
        return replace(known, ended="this server is no longer the mirror's primary")
    if not state.both_current or ids.current != known.generation:
        return replace(known, ended="the mirror's other side is not in sync")
    if under_way(state):
        return replace(known, done=int(state.size * (percent or 0.0) / 100))
    return replace(known, done=state.size, different=-(-state.out_of_sync // PART), ended="done")
