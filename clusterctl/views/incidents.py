"""Summarises each recent failover in one sentence, with what is still degraded."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from clusterctl.views.group import iso
from clusterctl.views.stored import StoredRecords
from reconciler.decide.local.failovers import failover_clauses
from reconciler.decide.records import FailoverReport
from specs.instances import is_instance

SHOWN_FOR_S = 86400.0


@dataclass(frozen=True, slots=True)
class Incident:
    """A recent failover of a group.

    `single_copies` are the group's mirrors that have not been resynchronised since then.
    """

    group: str
    server: str
    report: FailoverReport
    single_copies: Sequence[str]

    @property
    def text(self) -> str:
        return "; ".join(failover_clauses(self.group, self.server, self.report, self.single_copies))

    def to_json(self) -> dict[str, Any]:
        return {
            "group": self.group,
            "from": self.report.previous_owner,
            "to": self.server,
            "at": iso(self.report.at_wall),
            "seconds": self.report.seconds,
            "proof": self.report.proof,
            "singleCopies": list(self.single_copies),
            "text": self.text,
        }


def recent_incidents(records: StoredRecords, wall: float) -> list[Incident]:
    """Return the failovers of the last day that gave a group its current owner, newest first."""
    found = []
    for (server, group), status in records.group_status.items():
        report, owned = status.failover, records.groups.get(group)
        if report is None or owned is None or (owned.owner, owned.epoch) != (server, report.epoch):
            continue
        if wall - report.at_wall < SHOWN_FOR_S and not is_instance(group):
            mirrors = (records.mirrors.get(resource.name) for resource in status.resources)
            single = sorted(one.resource for one in mirrors if one and len(one.servers) < 2)
            found.append(Incident(group, server, report, single))
    return sorted(found, key=lambda one: (-one.report.at_wall, one.group))
