"""Decides when the dead-man switch must kill this server's workloads. `watch` uses this module.

Each entry of the kill list has its group's policy for a loss of the store. The deadline is measured
from the last lease renewal that the store confirmed.

With the policy `stop`, an entry is killed once the deadline has passed, even if other servers are
heard. With `keep`, it is killed only if this server has *also* heard no majority for that long. So
losing only the store, or only the other servers, does not kill it.

With self-fencing, all entries are also killed if the deadline has passed *and* no majority has
acknowledged this server for that long. This applies even while it is unknown which servers are
heard.

During an `agent hold`, entries with `keep` are spared until the hold ends. Entries with `stop` are
not spared. Neither are *exposed* entries, whose group other servers may take over while it runs
here.
"""

from dataclasses import dataclass, replace
from enum import StrEnum

RETRY_S = 1.0
MAX_HOLD_S = 4 * 3600.0


class Policy(StrEnum):
    """What the dead-man switch does with a kill list entry when the store is unreachable."""

    KEEP = "keep"
    STOP = "stop"


class Scope(StrEnum):
    """Which entries of the kill list must be killed now.

    The choices are: none, entries with the policy `stop`, also entries that other servers may take
    over (exposed entries), or all.
    """

    NOTHING = "nothing"
    STOP = "stop"
    EXPOSED = "exposed"
    EVERYTHING = "everything"


@dataclass(frozen=True, slots=True)
class DeadManState:
    """The state that the dead-man switch keeps between two evaluations.

    `isolated_since` is the time at which this server stopped hearing a majority, or None.
    `fired_at` is when the switch last fired for the current reasons. `fired` says which entries it
    killed then.
    """

    isolated_since: float | None = None
    fired_at: float | None = None
    fired: Scope = Scope.NOTHING


@dataclass(frozen=True, slots=True)
class Situation:
    """The inputs of the dead-man switch's decision. Times are CLOCK_MONOTONIC seconds.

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
    """Evaluate the dead-man switch once.

    Return its next state, which entries of the kill list must not run, and whether to kill them
    now. While the reasons last, the switch fires once a second, to catch entries that survived or
    were started since. If it is unknown which peers are heard, the isolation state stays as it is.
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
    """Return whether this server must fence itself, as others will soon assume that it has."""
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
