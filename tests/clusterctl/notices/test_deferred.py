"""A recipient whom the mail server defers gets the notice later, and nobody gets it twice."""

from typing import Any

from clusterctl.notices import deferred
from clusterctl.notices.channels import send
from tests.clusterctl.notices.channels_setup import MAIL, Mailbox
from tests.clusterctl.notices.delivery_setup import Senders
from tests.support.cli.fixtures import FakeCluster
from tests.support.notices.given import FakeAgent, notice, notifier, until

FAST, SLOW = "fast@example.org", "slow@example.org"


class Greylist(Mailbox):
    def __init__(self) -> None:
        super().__init__()
        self.answer, self.got = "450 later", list[list[str]]()

    async def handle_RCPT(self, _s: Any, _n: Any, envelope: Any, to: str, _o: Any) -> str:  # noqa: N802
        if to == SLOW and self.answer:
            return self.answer
        return await super().handle_RCPT(_s, _n, envelope, to, _o)

    async def handle_DATA(self, _server: Any, _session: Any, envelope: Any) -> str:  # noqa: N802
        self.got.append(envelope.rcpt_tos)
        return await super().handle_DATA(_server, _session, envelope)


def spec_at(port: int, *to: str) -> Any:
    return notifier(mail={**MAIL, "port": port, "tls": "none", "to": to}, groupWait=0)


async def test_another_server_retries_the_deferred_recipient_alone(cluster: FakeCluster) -> None:
    box, senders = Greylist(), Senders(cluster)
    cluster.monkeypatch.setattr("clusterctl.notices.outbox.send", send)
    async with box.open() as port:
        for name in ("n1", "n2"):
            senders.agents[name] = FakeAgent(name, notifiers={"ops": spec_at(port, FAST, SLOW)})
        async with senders.run("n1"):
            await senders.fail("a")
            await senders.fail("b")
        cluster.monkeypatch.setattr(deferred, "FIRST_PAUSE_S", 0.001)
        senders.agents["n2"].sees(online=("n2", "n3"))
        async with senders.run("n2"):
            await until(lambda: senders.record.deferred[0].tries)
            box.answer = ""
            await until(lambda: not senders.record.deferred)
    assert box.got == [[FAST], [FAST], [SLOW], [SLOW]]
    assert len({(mail["Message-ID"], mail.get_content()) for mail in box.mails}) == 2
    assert senders.agents["n1"].events + senders.agents["n2"].events == []


async def test_what_is_given_up_is_reported() -> None:
    box, lost, mails = Greylist(), list[str](), deferred.Mails()
    for _ in range(deferred.MAX_MAILS + 1):
        mails = deferred.with_mail(mails, notice(), (SLOW,), 0, lost.append)
    assert (len(mails), len(lost)) == (deferred.MAX_MAILS, 1)
    async with box.open() as port:
        spec = spec_at(port, FAST, SLOW)
        assert await deferred.retried(mails, spec_at(port, FAST), 0, lost.append) == ()
        assert await deferred.retried(mails[:1], spec, deferred.GIVE_UP_S, lost.append) == ()
        box.answer = "550 unknown"
        assert await deferred.retried(mails[:1], spec, 0, lost.append) == ()
    assert ["550" in text for text in lost] == [False, False, True]
    assert len(await deferred.retried(mails, spec, 0, lost.append)) == len(mails)
