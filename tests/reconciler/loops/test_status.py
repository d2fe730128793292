"""The stored status converges after writes whose outcome is unknown."""

from unittest.mock import Mock

import pytest

from reconciler.decide.hearing import PeersView
from reconciler.decide.records import GroupStatus, MonitorStatus, Ownership, Phase, ServerStatus
from reconciler.loops.status import LATE_WRITE_S, StatusLoop
from reconciler.ports.store import Delete, Indeterminate, Transaction
from tests.support.decide.build import KEYS
from tests.support.loops.act_setup import World

KEY = KEYS.monitor_status("n1", "web")


class Server(World):
    def __init__(self):
        super().__init__()
        self.state = self.agent("n1")
        self.state.snapshot = lambda: None
        self.loop = StatusLoop(self.state, dict, {}, "test")

    async def publish(self, reason):
        self.state.monitors.clear()
        if reason is not None:
            self.state.monitors["web"] = MonitorStatus(monitor="web", server="n1", reason=reason)
        await self.loop._publish()

    async def time_out(self, reason):
        """Return the transaction that got no answer."""
        sent = []

        async def unanswered(transaction, **_):
            sent.append(transaction)
            raise Indeterminate("timeout")

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(self.state.store, "commit", unanswered)
            with pytest.raises(Indeterminate):
                await self.publish(reason)
        return sent[0]

    def stored(self):
        item = self.memory.get(KEY)
        return item and MonitorStatus.from_bytes(item.value).reason


async def test_an_agent_without_specs_publishes_why_although_it_has_no_session():
    server = Server()
    server.state.specs = server.state.own_session = None
    server.state.peers = Mock(view=lambda: PeersView(taken_at=0.0))
    server.state.refuse_specs("the type is missing\nanother problem")
    await server.publish(None)
    stored = ServerStatus.from_bytes(server.memory.get(KEYS.server_status("n1")).value)
    assert stored.specs_refusal == "the type is missing"


CHANGES = pytest.mark.parametrize(
    ("normal", "temporary"), [("heard", "silent"), (None, "silent"), ("heard", None)]
)


@CHANGES
async def test_an_unanswered_write_is_corrected_at_once(normal, temporary):
    server = Server()
    await server.publish(normal)
    server.memory.commit(await server.time_out(temporary))
    assert server.stored() == temporary
    await server.publish(normal)
    assert server.stored() == normal


@CHANGES
async def test_a_write_that_arrives_after_its_correction_does_not_stay(
    normal, temporary, monkeypatch
):
    server = Server()
    await server.publish(normal)
    late = await server.time_out(temporary)
    await server.publish(normal)
    server.memory.commit(late)
    later = server.clock.now() + LATE_WRITE_S
    monkeypatch.setattr(server.clock, "now", lambda: later)
    await server.publish(normal)
    assert server.stored() == normal


async def test_a_restored_store_gets_the_unchanged_status():
    server = Server()
    await server.publish("heard")
    server.memory.commit(Transaction((), (Delete(KEY),)))
    server.state.cache.store_id = "restored"
    await server.publish("heard")
    assert server.stored() == "heard"


async def test_a_new_boot_keeps_the_report_of_a_failed_stop_until_its_epoch_ends():
    server = Server()
    state, key = server.state, KEYS.group_status("n1", "db")
    stopped = GroupStatus(group="db", server="n1", epoch=1, phase=Phase.OFFLINE)
    loop = StatusLoop(state, lambda: {"db": Mock(status=lambda: stopped)}, {}, "test")
    state.cache.group_status["n1", "db"] = stopped.model_copy(update={"stuck": "it hangs"})

    def is_written(epoch, boot_id):
        record = Ownership(group="db", owner="n1", epoch=epoch, boot_id=boot_id)
        state.cache.maps["groups"]["db"] = Mock(record=record)
        return key in loop._wanted()

    assert not is_written(2, "earlier"), "the stored status has not been read yet"
    state.cache.status_synced.set()
    assert not is_written(1, "earlier")
    assert is_written(2, "earlier")
    assert is_written(2, state.boot_id)


@pytest.mark.parametrize(("epoch", "repeated"), [(2, True), (0, True), (1, False)])
def test_a_new_boot_repeats_which_resources_came_up_in_the_present_epoch(epoch, repeated):
    server = Server()
    state = server.state
    stopped = GroupStatus(group="db", server="n1", epoch=0, phase=Phase.OFFLINE)
    before = stopped.model_copy(update={"epoch": epoch, "proven": {"data": "digest"}})
    state.cache.group_status["n1", "db"] = before
    record = Ownership(group="db", owner="n1", epoch=2, boot_id="earlier")
    state.cache.maps["groups"]["db"] = Mock(record=record)
    assert ("data" in server.loop._with_earlier_boot(stopped).proven) is repeated


async def test_nothing_is_kept_about_a_deleted_status():
    server = Server()
    await server.publish("heard")
    await server.publish(None)
    assert KEY not in {*server.loop._written, *server.loop._revisions, *server.loop._texts}


def test_an_earlier_agents_status_is_read_before_it_is_replaced():
    server = Server()
    state, key = server.state, KEYS.group_status("n1", "db")
    starting = GroupStatus(group="db", server="n1", epoch=1, phase=Phase.STARTING)
    loop = StatusLoop(state, lambda: {"db": Mock(status=lambda: starting)}, {}, "test")
    assert key not in loop._wanted()
    state.cache.status_synced.set()
    assert key in loop._wanted()


def test_not_even_a_failed_stop_replaces_an_unread_status():
    server = Server()
    state, key = server.state, KEYS.group_status("n1", "db")
    stuck = GroupStatus(group="db", server="n1", epoch=1, phase=Phase.STOPPING, stuck="it hangs")
    loop = StatusLoop(state, lambda: {"db": Mock(status=lambda: stuck)}, {}, "test")
    assert key not in loop._wanted()
    state.cache.status_synced.set()
    assert key in loop._wanted()
