"""An agent confirms the end of a pair only after it has given up everything."""

from dataclasses import replace

from reconciler.decide.hearing import PeersView
from reconciler.decide.pair.files import Holder, Memory
from reconciler.decide.pair.protocol import decide_pair
from reconciler.decide.pair.steps import Dissolve, SaveMemory
from reconciler.decide.pair.view import Records, View
from reconciler.decide.records.pair import Vote
from reconciler.decide.snapshot import Stored
from specs.cluster import PROFILES


def test_the_confirmation_follows_the_last_step() -> None:
    before = Vote(server="n1", boot_id="b", member="a1", armed=True)
    view = View(
        now=1.0,
        me="n1",
        boot_id="b",
        random="r",
        timing=PROFILES["default"],
        peers=PeersView(taken_at=1.0),
        memory=Memory(boot_id="b", member="a1", peer="n2", ticket="t", armed=True),
        holder=Holder(id="h", member="a1"),
        records=Records(own=Stored(before, 5, 0.0)),
    )
    views = [view, replace(view, memory=None), replace(view, holder=None)]
    assert [(one.step, one.record) for one in map(decide_pair, views)] == [
        (Dissolve(), None),
        (Dissolve(), None),
        (SaveMemory(None), None),
    ]
    view, after = replace(view, holder=None, memory=None), Vote(server="n1", boot_id="b", member="")
    assert decide_pair(view).record == after
    assert decide_pair(replace(view, records=Records(own=Stored(after, 6, 0.0)))).record is None
