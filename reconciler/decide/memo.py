"""Caches the results of pure rules for the duration of one decision.

An agent's snapshot refers to tables that change in place, so results are cached only in a copy made
for one decision. `dataclasses.replace` drops the cache.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from typing import TypeVar, TypeVarTuple

from reconciler.decide.snapshot import Snapshot

_Arguments = TypeVarTuple("_Arguments")
_Answer = TypeVar("_Answer")


def with_memo(snapshot: Snapshot) -> Snapshot:
    """Return a copy of the snapshot that caches the results of memoized functions.

    The snapshot's tables must not change while the copy is in use.
    """
    if snapshot.memo is None:
        snapshot = replace(snapshot)
        object.__setattr__(snapshot, "memo", {})
    return snapshot


def give_answer(snapshot: Snapshot, rule: Callable[[Snapshot], _Answer], answer: _Answer) -> None:
    """Store `answer` in the snapshot's cache as the result of the memoized function `rule`.

    The caller is responsible for `answer` being up to date.
    """
    if snapshot.memo is not None:
        snapshot.memo[rule, ()] = answer


def memoized(
    rule: Callable[[Snapshot, *_Arguments], _Answer],
) -> Callable[[Snapshot, *_Arguments], _Answer]:
    """Decorate a pure function so that it is computed only once per decision.

    Callers must not modify the cached result.
    """

    @wraps(rule)
    def ask(snapshot: Snapshot, /, *arguments: *_Arguments) -> _Answer:
        memo, key = snapshot.memo, (ask, arguments)
        if memo is None:
            return rule(snapshot, *arguments)
        if key not in memo:
            memo[key] = rule(snapshot, *arguments)
        answer: _Answer = memo[key]
        return answer

    return ask
