"""Sends the notifications of one Notifier.

Every server keeps the same queue, but only one server sends at a time.
"""

import asyncio
import math
import secrets
from collections import deque
from contextlib import suppress

from pydantic import ValidationError

from clusterctl.client.connection import Connection
from clusterctl.notices import deferred
from clusterctl.notices.channels import LoginRefused, PartlySent, SendError, send
from clusterctl.notices.delivery import Waiting, after_failure, after_success, digest, patience
from clusterctl.notices.incidents import LEAVING, ready_at
from clusterctl.notices.notice import Notice
from clusterctl.notices.routing import ENDS, is_selected, item_of
from clusterctl.sidecar import AgentLink, wait
from reconciler.decide.records import EventRecord
from reconciler.decide.records.notices import Delivery
from reconciler.ports.store import KeyValue, Put, StoreError, Transaction, Unchanged
from specs.notifier import NotifierSpec

QUEUE_LIMIT = 50_000
SENT_ALONE_LIMIT = 2000
CATCH_UP_S = 60.0
"""How often the stored position advances past events that needed no notification."""
SAVE_AGAIN_S = 2.0


class Outbox:
    """The queue of events for one Notifier.

    If no delivery record is stored yet, the queue starts with the events after the store revision
    `since`.
    """

    def __init__(self, name: str, link: AgentLink, connection: Connection, since: int) -> None:
        self.name, self.spec = name, link.setup.notifiers[name]
        self.wake = asyncio.Event()
        self._link, self._connection, self._clock = link, connection, connection.clock
        self._me = link.setup.config.server
        self._record, self._record_at = Delivery(through=since), self._clock.now()
        self._stored_revision, self._is_saved = 0, False
        self._newest, self._deferred_at = since, self._record_at
        self._queue: deque[Waiting] = deque(maxlen=QUEUE_LIMIT)
        self._sent_alone: dict[str, None] = {}  # ids, oldest first

    def configure(self, spec: NotifierSpec) -> None:
        if spec != self.spec:
            self.spec = spec
            self.retry_now()
        self.wake.set()

    def retry_now(self) -> None:
        """End the backoff after a failure, because the cause may have been fixed."""
        if self._record.failures and self._queue:
            self._use(self._record.model_copy(update={"pause_s": 0.0}))
        elif self._record.failures:
            self._note(self._record.model_copy(update={"pause_s": 0.0, "failures": 0}))

    def take_record(self, stored: KeyValue) -> None:
        """Adopt the delivery record that another server, or an earlier process, has stored."""
        if stored.mod_revision <= self._stored_revision:
            return
        is_first, self._stored_revision = not self._stored_revision, stored.mod_revision
        with suppress(ValidationError):  # a damaged record is replaced at the next notice
            record = Delivery.from_bytes(stored.value)
            is_untouched = is_first and not self._record.sent
            if is_untouched or record.through >= self._record.through:
                self._is_saved = True
                self._use(record)

    def take_event(self, event: EventRecord, revision: int) -> None:
        """Queue an event of the store, if it may lead to a notification."""
        self._newest = max(self._newest, revision)
        if revision > self._record.through and (waiting := self._waiting(event, revision)):
            self._queue.append(waiting)
        self.wake.set()

    def _waiting(self, event: EventRecord, revision: int = 0) -> Waiting | None:
        # Never a notification about its own sending, which could continue forever.
        if event.fields.get("notifier") == self.name or event.name.startswith("notify_"):
            return None
        item = item_of(event)
        selected = is_selected(item, self.spec, self._link.setup.groups)
        if not selected and event.name not in ENDS and event.name != LEAVING:
            return None
        notified = event.id in self._sent_alone or self.name in event.fields.get("notified", ())
        return Waiting(item, selected, revision, self._clock.now(), notified)

    def _use(self, record: Delivery) -> None:
        if record.deferred[:1] != self._record.deferred[:1]:
            self._deferred_at = self._clock.now()
        self._record, self._record_at = record, self._clock.now()
        while self._queue and self._queue[0].revision <= record.through:
            self._queue.popleft()
        self.wake.set()

    async def run(self) -> None:
        while True:
            await wait(self.wake, await self._step())

    async def _step(self) -> float | None:
        """Send any notification that is due.

        Return the seconds until the next one may be due, or None if nothing is queued.
        """
        found = (self._waiting(event) for event in self._link.outlook.unstored)
        own = [one for one in found if one is not None and not one.notified]
        due = self._record_at + self._record.pause_s if own else self._due()
        if self._clock.now() >= due:
            await self._deliver(own)
        elif self._clock.now() >= self._retry_due():
            await self._retry()
        due = min(due, self._retry_due())
        if not self._is_saved and not self._link.outlook.unstored:
            await self._save()
        left = min(due - self._clock.now(), math.inf if self._is_saved else SAVE_AGAIN_S)
        return None if left == math.inf else left

    def _due(self) -> float:
        """Return the time at which this server should send the queued events.

        It does not send them before it has read the stored delivery record.
        """
        if not self._stored_revision or self._newest <= self._record.through:
            return math.inf
        ready = self._record_at + CATCH_UP_S
        if self._queue:
            ready = ready_at(self._queue, self.spec)
        turn = patience(self._record, self.spec, self._me, self._link.outlook.online)
        return max(ready, self._record_at + self._record.pause_s) + turn

    def _retry_due(self) -> float:
        if not self._record.deferred:
            return math.inf
        turn = patience(self._record, self.spec, self._me, self._link.outlook.online)
        return self._deferred_at + deferred.pause_s(self._record.deferred) + turn

    async def _retry(self) -> None:
        before = self._record.deferred
        left = await deferred.retried(before, self.spec, self._clock.wall(), self._report_refused)
        # Another server may have added to the record meanwhile.
        tried = {mail.id for mail in before}
        added = (mail for mail in self._record.deferred if mail.id not in tried)
        self._note(self._record.model_copy(update={"deferred": (*left, *added)}))

    async def _deliver(self, own: list[Waiting]) -> None:
        """Send the queued events, and the local events that could not be written to the store."""
        record, through = self._record, max(self._newest, self._record.through)
        found = digest((*self._queue, *own), record.told, self.spec)
        cluster = self._link.setup.config.cluster
        try:
            if found.items:
                items = tuple(item.redacted() for item in found.items)
                mails = await self._send(Notice(cluster, self._me, items, found.more, bool(own)))
                record = record.model_copy(update={"deferred": mails})
                record = after_success(record, self.spec, self._me, self._clock.wall())
            else:
                record = record.model_copy(update={"pause_s": 0.0})
        except SendError as error:
            self._note_failure(error, len(found.items) + found.more)
            return
        if own:
            # This was out of turn, and the other servers cannot learn of a new sender now.
            record = record.model_copy(update={"sender": self._record.sender})
            ids = [one.item.event.id for one in own]
            self._sent_alone = dict.fromkeys([*self._sent_alone, *ids][-SENT_ALONE_LIMIT:])
            self._link.tell("notified", notifier=self.name, ids=ids)
        self._note(record.model_copy(update={"through": through, "told": found.told}))

    async def _send(self, notice: Notice) -> deferred.Mails:
        """Send the notification, and return the mails that must be retried later."""
        try:
            await send(self.spec, notice)
        except PartlySent as error:  # another try of the whole would flood those who got it
            if all(item.event.name == "recipient_refused" for item in notice.items):
                # Or two Notifiers with a wrong address would answer each other forever.
                return self._record.deferred
            if error.refused:
                self._report_refused(str(error))
            if error.deferred:
                mails, wall = self._record.deferred, self._clock.wall()
                return deferred.with_mail(mails, notice, error.deferred, wall, self._report_refused)
        return self._record.deferred

    def _report_refused(self, reason: str) -> None:
        self._link.emit("recipient_refused", notifier=self.name, reason=reason)

    def _note_failure(self, error: SendError, waiting: int) -> None:
        online, login = self._link.outlook.online, isinstance(error, LoginRefused)
        record = after_failure(self._record, self._me, online, str(error), login=login)
        self._note(record.model_copy(update={"waiting": waiting}))

    def _note(self, record: Delivery) -> None:
        if record.failures and not self._record.failures:
            self._link.emit("notifier_failed", notifier=self.name, reason=record.error)
        elif self._record.failures and not record.failures:
            self._link.emit("notifier_recovered", notifier=self.name)
        self._is_saved = False
        self._use(record)

    async def _save(self) -> None:
        key = self._connection.keys.delivery(self.name)
        put = Put(key, self._record.model_copy(update={"nonce": secrets.token_hex(8)}).to_bytes())
        change = Transaction((Unchanged(key, self._stored_revision),), (put,), key)
        try:
            result = await self._connection.store.commit(change)
        except StoreError:
            return  # this server goes on by its own copy, and saves it later
        if result.succeeded:
            self._stored_revision = max(self._stored_revision, result.revision)
            self._is_saved = True
            self.wake.set()
        elif (found := result.found.get(key)) is not None:
            self.take_record(found)
        else:
            self._stored_revision = 0
