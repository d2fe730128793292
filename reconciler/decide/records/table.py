"""Maps each key prefix in the store to the class of its records.

A new kind is declared here, in `keys`, and in `Snapshot`.

The agents' copy of the store, the reader of `clusterctl` and the tests use these tables.
"""

from collections.abc import Mapping

from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.records.base import Record
from reconciler.decide.records.fences import Drill, FenceIntent, FenceRecord, Identity
from reconciler.decide.records.groups import MirrorRecord, Ownership, Release, Verdict
from reconciler.decide.records.jobs import JobRecord
from reconciler.decide.records.links import LinkReport
from reconciler.decide.records.maintenance import ClusterStop, Pause, Procedure, WayBack
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.decide.records.notices import Delivery, PostedFailure
from reconciler.decide.records.operations import Operation
from reconciler.decide.records.pair import Spare, Vote
from reconciler.decide.records.preparations import Prepared
from reconciler.decide.records.readiness import Inquiry, ServerReadiness
from reconciler.decide.records.roles import RoleChange
from reconciler.decide.records.server_keys import ServerKeys
from reconciler.decide.records.servers import (
    Answer,
    Challenge,
    Coordinator,
    Cordon,
    Departure,
    Hold,
    MemberRestart,
    Promise,
    Session,
    StoreLife,
)
from reconciler.decide.records.status import GroupStatus, MonitorStatus, ServerFacts, ServerStatus
from reconciler.decide.records.strays import StrayReport
from reconciler.decide.records.surveys import Surveys
from reconciler.decide.records.vocabulary import PublishedVocabulary

RUN: Mapping[str, type[Record]] = {
    "sessions": Session,
    "groups": Ownership,
    "releases": Release,
    "fences": FenceRecord,
    "verdicts": Verdict,
    "operations": Operation,
    "challenges": Challenge,
    "answers": Answer,
    "preparations": Prepared,
    "surveys": Surveys,
    "cordons": Cordon,
    "departures": Departure,
    "holds": Hold,
    "promises": Promise,
    "pauses": Pause,
    "returns": WayBack,
    "procedures": Procedure,
    "stops": ClusterStop,
    "jobs": JobRecord,
    "identities": Identity,
    "drills": Drill,
    "mirrors": MirrorRecord,
    "notices": Delivery,
    "posts": PostedFailure,
    "inquiries": Inquiry,
    "attributes": Attributes,
    "pair": Vote,
    "changes": RoleChange,
}
"""The record class of each area whose keys have the form run/<area>/<name>."""

SINGLES: Mapping[str, type[Record]] = {
    "coordinator": Coordinator,
    "fence-slot": FenceIntent,
    "store": StoreLife,
    "spare": Spare,
    "member-restart": MemberRestart,
}
"""The record class of each area that has a single key, run/<area>."""

OF_SERVERS: Mapping[str, type[Record]] = {
    "server": ServerStatus,
    "facts": ServerFacts,
    "keys": ServerKeys,
    "readiness": ServerReadiness,
    "links": LinkReport,
    "strays": StrayReport,
    "vocabulary": PublishedVocabulary,
}
"""The record class of each area that has one key per server, status/<server>/<area>."""

ON_SERVERS: Mapping[str, type[Record]] = {
    "groups": GroupStatus,
    "monitors": MonitorStatus,
    "mirrors": MirrorStatus,
}
"""The record class of each area whose keys have the form status/<server>/<area>/<name>."""


def in_snapshot(area: str) -> str:
    """Return the field of `Snapshot` that holds the records of run/<area>/."""
    return "ownerships" if area == "groups" else area
