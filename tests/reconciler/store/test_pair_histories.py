"""The comparison of two store members, of which one may be behind."""

from collections.abc import Awaitable, Callable, Sequence
from types import SimpleNamespace
from typing import Any

import pytest

from reconciler.adapters.etcd.spare import EtcdSpare
from reconciler.decide.keys import Keys
from reconciler.decide.pair.view import Histories


class Members(EtcdSpare):
    """Each history has one letter for each revision. `own` changes after its first answer."""

    def __init__(self, own: str, own_later: str, peer: str) -> None:
        self._keys, self._port = Keys("demo"), 2379
        self._histories = {True: (own, own_later), False: (peer, peer)}

    async def _first(
        self, urls: Any, send: Callable[[Any, float], Awaitable[Any]], *_: Any, **__: Any
    ) -> Any:
        is_own = "peer" not in urls[0]
        first, later = self._histories[is_own]

        async def answers(*_: object) -> Any:
            return SimpleNamespace(cluster_id=1, member_id=is_own, revision=len(first))

        async def own_copy(*arguments: Any) -> Any:
            revision = arguments[-1]
            if revision > len(later):
                raise LookupError
            items: Sequence[Any] = [SimpleNamespace(key="", value=later[:revision], mod_revision=0)]
            return SimpleNamespace(items=items)

        try:
            return await send(SimpleNamespace(answers=answers, own_copy=own_copy), 1.0)
        except LookupError:
            return None


@pytest.mark.parametrize(
    ("own", "own_later", "verdict"),
    [
        ("abc", "abc", Histories.SAME),
        ("ab", "abc", Histories.SAME),
        ("ab", "ab", Histories.UNKNOWN),
        ("ab", "abx", Histories.DIFFERENT),
        ("abxy", "abxy", Histories.DIFFERENT),
    ],
)
async def test_a_common_beginning_is_not_enough(
    own: str, own_later: str, verdict: Histories
) -> None:
    assert await Members(own, own_later, "abc").compare(["peer"]) is verdict
