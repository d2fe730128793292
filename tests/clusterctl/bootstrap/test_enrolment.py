"""The enrolment service restarts its listener whenever its files or the store change."""

import asyncio
import socket

import pytest

from clusterctl.bootstrap.enrolment import Service
from reconciler import json_lines
from tests.support.lab.bootstrap_enrolment_setup import Cluster


class SlowEnrolment:
    """Answers only when told to."""

    def __init__(self):
        self.asked, self.may_answer = asyncio.Event(), asyncio.Event()
        self.running = 0

    async def answer(self, ask, user):
        self.asked.set()
        self.running += 1
        try:
            await self.may_answer.wait()
        finally:
            self.running -= 1
        return {"answer": ask["ask"]}


async def request(service):
    """Send one request, and return all that the service sends before it closes the connection."""
    ours, theirs = socket.socketpair()
    reader, writer = await asyncio.open_connection(sock=ours)
    writer.write(json_lines.encode({"ask": "ca-key"}))
    try:
        await service.serve(*await asyncio.open_connection(sock=theirs))
        return await reader.read()
    except ConnectionResetError:  # closed with the request unread
        return b""
    finally:
        writer.close()


async def test_a_request_is_answered():
    enrolment = SlowEnrolment()
    enrolment.may_answer.set()
    assert json_lines.decode(await request(Service(enrolment))) == {"answer": "ca-key"}


async def test_a_connection_that_arrives_after_the_close_does_not_reach_the_store():
    enrolment = SlowEnrolment()
    enrolment.may_answer.set()
    service = Service(enrolment)
    await service.close()
    assert await request(service) == b""
    assert not enrolment.asked.is_set()


async def test_a_request_in_progress_has_ended_when_the_close_returns():
    enrolment = SlowEnrolment()
    service = Service(enrolment)
    client = asyncio.create_task(request(service))
    await enrolment.asked.wait()
    await service.close()
    assert enrolment.running == 0
    enrolment.may_answer.set()
    assert await client == b""


@pytest.mark.parametrize("turns", range(4))
async def test_the_promotion_of_learners_can_be_cancelled_as_a_server_joins(turns):
    enrolment = Cluster().enrolment
    waits = asyncio.Queue()
    wait_for_joiner = enrolment._wait_for_joiner

    async def observed(idle_s):
        waits.put_nowait(idle_s)
        await wait_for_joiner(idle_s)

    enrolment._wait_for_joiner = observed
    task = asyncio.create_task(enrolment.promote_learners())
    await waits.get()
    enrolment.joining.set()
    for _ in range(turns):
        await asyncio.sleep(0)
    task.cancel()
    waits = asyncio.Queue()  # only the waits after the cancellation count
    waits_again = asyncio.create_task(waits.get())
    await asyncio.wait((task, waits_again), return_when=asyncio.FIRST_COMPLETED)
    waits_again.cancel()
    assert task.cancelled()
