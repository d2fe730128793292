"""Setup that `test_delivery.py` shares with other tests."""

from typing import Any

from clusterctl.notices import outbox
from clusterctl.notices.channels import SendError
from clusterctl.notices.delivery import Digest, Waiting, digest
from clusterctl.notices.notice import Notice
from clusterctl.notices.routing import is_selected, item_of
from clusterctl.notices.service import NoticeService
from reconciler.decide.records import EventRecord
from reconciler.decide.records.notices import Delivery
from tests.support.cli.fixtures import KEYS, FakeCluster
from tests.support.notices.given import (
    SERVERS,
    FakeAgent,
    connection,
    event,
    notifier,
    running,
    until,
)

SCRIPT = {"text": "#!/bin/sh\n"}
SPEC = notifier(script=SCRIPT, groupWait=0)


def folded(*events: EventRecord, after: Digest | None = None) -> Digest:
    waiting = [Waiting(item, is_selected(item, SPEC, {})) for item in map(item_of, events)]
    return digest(waiting, after.told if after else {}, SPEC)


class Senders:
    """The processes of three servers on one store. Those in `cut` cannot reach the receiver."""

    def __init__(self, cluster: FakeCluster) -> None:
        self.cluster, self.cut, self.got = cluster, set[str](), list[Notice]()
        self.agents = {name: FakeAgent(name, notifiers={"ops": SPEC}) for name in SERVERS}
        cluster.monkeypatch.setattr(outbox, "send", self.send)
        self.store(event("group_failed", group="before-the-apply"))
        cluster.put(KEYS.head, b"{}")

    async def send(self, spec: object, notice: Notice) -> None:
        if notice.sender in self.cut:
            raise SendError("refused")
        self.got.append(notice)

    def run(self, *names: str) -> Any:
        state = self.cluster.state
        return running(*(NoticeService(self.agents[n], connection(state)).run() for n in names))

    def store(self, one: EventRecord) -> None:
        self.cluster.put(KEYS.event(one.id), one)

    @property
    def record(self) -> Delivery:
        return Delivery.from_bytes(next(iter(self.cluster.records(KEYS.run).values()), b"{}"))

    async def fail(self, group: str) -> None:
        """Let a group fail, and wait until the notice is recorded."""
        self.store(event("group_failed", group=group))
        await until(lambda: f"group/{group} " in str(self.record.told))

    @property
    def told(self) -> list[str]:
        return [f"{one.sender} {item.subject}" for one in self.got for item in one.items]
