"""Holds the store records of a simulated cluster, as the tables that `Snapshot` expects."""

from collections.abc import Mapping
from typing import Any

from clusterctl.forecast.pair import as_protected_pair
from clusterctl.forecast.scenario import Subject
from clusterctl.forecast.tables import LONG_AGO, snapshot_tables
from clusterctl.views.stored import StoredRecords
from reconciler.decide.keys import Keys
from reconciler.decide.mirrors import tail
from reconciler.decide.records import Coordinator, GroupStatus, Identity, Record, Session
from reconciler.decide.records.links import LinkReport
from reconciler.decide.records.table import in_snapshot
from reconciler.decide.servers import promises
from reconciler.decide.snapshot import Specs, Stored

_SINGLES = {"coordinator": "coordinator", "fence-slot": "fence_slot", "store": "store_life"}


class ModelStore:
    """The store of a simulated cluster.

    Each write replaces `tables` with a new object, so a disconnected server can keep the old one.
    """

    def __init__(self, subject: Subject) -> None:
        records = subject.records or as_protected_pair(
            subject.specs, _just_installed(subject.specs)
        )
        self.keys, self.revision = Keys(subject.specs.cluster.metadata.name), 1
        self.tables: Mapping[str, Any] = snapshot_tables(records) | {
            "store_life": records.store_life and Stored(records.store_life, 1, LONG_AGO),
            "unreadable": frozenset(records.unreadable),
            "absent_since": {},
            "procedures": {},
            # A pause that began long ago would have expired.
            "pauses": {name: Stored(one, 1, 0.0) for name, one in records.pauses.items()},
        }

    def area(self, name: str) -> Mapping[str, Stored[Any]]:
        found: Mapping[str, Stored[Any]] = self.tables[in_snapshot(name)]
        return found

    def put(self, key: str, record: Record | None, now: float) -> None:
        """Write a record to a key under run/, or delete the key if the record is None."""
        _, area, *name = self.keys.parse(key)
        self.revision += 1
        stored = record and Stored(record, self.revision, now)
        if name:
            self._change(in_snapshot(area), name[0], stored)
        else:
            self.tables = {**self.tables, _SINGLES[area]: stored}

    def report(self, status: GroupStatus) -> None:
        self._change("group_status", (status.server, status.group), status)

    def report_links(self, report: LinkReport) -> None:
        self._change("links", report.server, report)

    def end_session(self, server: str, now: float) -> None:
        self.put(self.keys.session(server), None, now)
        self._change("absent_since", server, now)
        if (holder := self.tables["coordinator"]) and holder.record.server == server:
            self.put(self.keys.coordinator, None, now)

    def _change(self, table: str, name: object, value: object) -> None:
        changed = {**self.tables[table], name: value}
        if value is None:
            del changed[name]
        self.tables = {**self.tables, table: changed}


def _just_installed(specs: Specs) -> StoredRecords:
    """Return the records of a cluster whose agents all run, and have started nothing yet."""
    sessions = {
        name: Session(
            server=name,
            boot_id=name,
            incarnation=name,
            lease=1,
            features=(promises.FEATURE, tail.FEATURE),
            watchdog_s=specs.timing.watchdog_timeout(server.spec.watchdog.timeout)
            if server.spec.watchdog
            else 0.0,
            dead_man_s=specs.timing.dead_man,
        )
        for name, server in specs.servers.items()
    }
    first = min(sessions, default="")
    return StoredRecords(
        coordinator=Coordinator(server=first, incarnation=first),
        sessions=sessions,
        identities={name: Identity(server=name, virtual=False) for name in sessions},
    )
