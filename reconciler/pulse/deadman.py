"""Decides when the dead-man switch must kill what this server runs. Pure; `watch` uses it.

Each entry of the kill list has the store-loss policy of its group:

* `keep`: ended only if this server is alone *and* unproven for longer than the deadline. Losing
  only the store, or only the other servers, ends nothing;
* `stop`: ended if this server is unproven for longer than the deadline, whoever is heard.

With self-fencing, everything is also ended if this server is unproven *and* unacknowledged by a
majority for longer than the deadline. Not knowing who is heard does not delay that.

During a hold, `keep` waits until the hold ends. `stop` does not, nor does an entry that is
exposed: other servers may take its group over while it runs here.
"""

from dataclasses import dataclass, replace
from enum import StrEnum

RETRY_S = 1.0
MAX_HOLD_S = 4 * 3600.0


class Policy(StrEnum):
    """What happens to an entry of the kill list when the store is lost."""

    KEEP = "keep"
    STOP = "stop"


class Scope(StrEnum):
    """Which entries to kill now: none, those with policy `stop`, exposed ones too, or all."""

    NOTHING = "nothing"
    STOP = "stop"
    EXPOSED = "exposed"
    EVERYTHING = "everything"


@dataclass(frozen=True, slots=True)
class DeadManState:
    """The state between two steps.

    `isolated_since` is since when less than a majority is heard, or None. `fired_at` is when it
    last fired for the current reasons, and `fired` for what.
    """

    isolated_since: float | None = None
    fired_at: float | None = None
    fired: Scope = Scope.NOTHING


@dataclass(frozen=True, slots=True)
class Situation:
    """Everything that the decision depends on. Times are CLOCK_MONOTONIC seconds.

    proven_at         when the newest successful renewal of the session was sent
    hears_majority    None if the daemon cannot tell, because it was paused itself
    armed             there is something to end
    armed_stop        some of that has the policy `stop`
    held_until        the end of an `agent hold`, 0 for none
    acknowledged_at   with self-fencing, when a majority last acknowledged this server
    armed_exposed     some of what there is to end is exposed
    """

    now: float
    deadline: float
    proven_at: float
    hears_majority: bool | None
    armed: bool
    armed_stop: bool = False
    held_until: float = 0.0
    acknowledged_at: float | None = None
    armed_exposed: bool = False


def step(state: DeadManState, situation: Situation) -> tuple[DeadManState, Scope, bool]:
    """Return the next state, which entries must not run, and whether to kill them now.

    While the reasons last, this fires once a second, for entries that could not be ended or were
    started since. While it is unknown who is heard, an isolation neither begins nor ends.
    """
    if situation.hears_majority and state.isolated_since is not None:
        state = replace(state, isolated_since=None)
    elif situation.hears_majority is False and state.isolated_since is None:
        state = replace(state, isolated_since=situation.now)
    scope = _scope(state, situation)
    if scope is Scope.NOTHING:
        return DeadManState(state.isolated_since), scope, False
    again = (
        state.fired_at is None
        or scope is not state.fired
        or situation.now - state.fired_at >= RETRY_S
    )
    if again:
        state = replace(state, fired_at=situation.now, fired=scope)
    return state, scope, again


def must_fence_itself(situation: Situation) -> bool:
    """Return whether other servers may soon assume, on a timeout, that this one has stopped."""
    if situation.acknowledged_at is None or situation.now < situation.held_until:
        return False
    return situation.now - max(situation.proven_at, situation.acknowledged_at) > situation.deadline


def _scope(state: DeadManState, situation: Situation) -> Scope:
    if situation.now - situation.proven_at <= situation.deadline:
        return Scope.NOTHING
    if must_fence_itself(situation):
        return Scope.EVERYTHING
    alone = (
        state.isolated_since is not None
        and situation.hears_majority is not None
        and situation.now - state.isolated_since > situation.deadline
    )
    if alone and situation.armed and situation.now >= situation.held_until:
        return Scope.EVERYTHING
    if alone and situation.armed_exposed:
        return Scope.EXPOSED
    return Scope.STOP if situation.armed_stop else Scope.NOTHING
