"""Keeps a backup of what a pair's server stores while it has the spare vote.

After a fork, etcd may overwrite one history with the other before the agents have compared them.
The enrolment service therefore backs up the holder's store, and keeps that file if the pair forks.
"""

import asyncio
import logging
import time
from collections.abc import Callable
from datetime import UTC, datetime

from clusterctl.bootstrap import backup, pair_remains
from clusterctl.host.layout import BootstrapError, Layout
from reconciler.decide.keys import Keys
from reconciler.decide.records.pair import Vote
from reconciler.files import sync_directory
from reconciler.ports.store import Store, StoreError
from reconciler.repository import RepositoryError, SpecRepository

POLL_INTERVAL_S = 2.0
FIRST_AFTER_S = 30.0
"""The delay of the first backup, unless the specs change, so that it does not slow a failover."""
REFRESH_S = 600.0

log = logging.getLogger("enrolment")


class HolderBackup:
    """Backs up `store`, which must be connected to this server's own member only."""

    def __init__(
        self,
        store: Store,
        keys: Keys,
        layout: Layout,
        server: str,
        now: Callable[[], float] = time.monotonic,
    ) -> None:
        self._store, self._keys, self._layout, self._now = store, keys, layout, now
        self._server, self._files = server, pair_remains.files(layout)
        self._path = layout.state / "pair-backups" / "holder.backup"
        self._take, self._due_at = "", 0.0
        self._head: object = None

    async def run(self) -> None:
        """Run forever."""
        told = ""
        while True:
            try:
                await self.look()
                told = ""
            except (StoreError, RepositoryError, BootstrapError, OSError, ValueError) as error:
                if str(error) != told:
                    log.warning("the store of the spare's holder was not backed up: %s", error)
                told = str(error)
            await asyncio.sleep(POLL_INTERVAL_S)

    async def look(self) -> None:
        """Save, keep or delete the backup, according to this server's part in the pair."""
        holder = self._files.holder()
        if self._files.fork() is not None:
            self._keep()
        elif holder is None:
            self._path.unlink(missing_ok=True)  # both members have the same history again
        elif holder.recorded:
            head = await SpecRepository(self._store, self._keys).head()
            if holder.id != self._take:
                self._take, self._head, self._due_at = holder.id, head, self._now() + FIRST_AFTER_S
            if head != self._head or self._now() >= self._due_at:
                await self._save(holder.id)
                self._head, self._due_at = head, self._now() + REFRESH_S

    def _keep(self) -> None:
        if self._path.exists():
            kept = self._path.with_name(f"before-fork-{datetime.now(UTC):%Y%m%dT%H%M%SZ}.backup")
            self._path.rename(kept)
            sync_directory(kept.parent)
            log.warning("the pair has forked; %s has this server's history of the store", kept)

    async def _save(self, take: str) -> None:
        new = self._path.with_suffix(".new")
        new.parent.mkdir(mode=0o700, exist_ok=True)
        new.unlink(missing_ok=True)
        try:
            await backup.save(self._store, self._keys, self._layout, new, {}, passwords=False)
            # The other server's history has no record of this take.
            vote = await self._store.get(self._keys.vote(self._server))
            if vote is not None and Vote.from_bytes(vote.value).holds == take:
                new.replace(self._path)
                sync_directory(new.parent)
        finally:
            new.unlink(missing_ok=True)
