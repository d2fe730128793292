"""Fetches a decision that a server has recorded, and replays it from the same inputs."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import zip_longest
from typing import Any

from pydantic import BaseModel, Field

from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.logs import LogLine, fetch_logs
from clusterctl.forecast.outcome import event_of
from clusterctl.text.table import table
from clusterctl.views.group import iso
from clusterctl.views.timeline import Step
from reconciler.decide.actions import Decision
from reconciler.decide.decide import decide
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.recording import dump_actions, load_inputs, reasons_of
from reconciler.decide.records import Ownership, Verdict
from reconciler.decide.records.logs import LogQuery
from reconciler.decide.servers.membership import role, standing
from reconciler.decide.snapshot import Snapshot
from reconciler.diagnostics.decisions import unpack
from reconciler.spec_revisions import StoredObject
from specs.instances import is_instance
from specs.loading.load import SpecSet

_TURNS = ("group_granted", "group_parked", "fence_requested")
_DIGESTS = ("spec", "proven")
"""Fields of records that differ with any change of the specs, even if the outcome is the same."""


class Recording(BaseModel):
    """A decision as `DecisionLog` wrote it, and the specs of its revision."""

    id: str
    version: str
    revision: int
    inputs: dict[str, Any]
    actions: dict[str, Any]
    specs: dict[str, StoredObject] = Field(default_factory=dict)


def choose(kept: Sequence[LogLine], wanted: str) -> LogLine:
    """Return the recorded decision whose id is `wanted`.

    If `wanted` names an object, return the last decision that placed or fenced it, or else the last
    decision that mentions it.
    """
    steps = [(one, step.split()) for one in kept for step in one.text.split(", ")]
    named = {word for _, words in steps for word in words}
    spellings = (wanted.lower(), f"group/{wanted}", f"server/{wanted}")
    ref = next((one for one in spellings if "/" in one and one in named), "")
    found = (
        [one for one in kept if one.source == wanted.upper()]
        or [one for one, words in steps if words[0] in _TURNS and words[1:2] == [ref]]
        or [one for one, words in steps if ref in words]
    )
    if not found:
        text = f"{wanted} is not a file, and no reachable server has a record of such a decision"
        raise Failure(text, ExitCode.USAGE, "clusterctl replay")
    return found[-1]


async def fetch_recording(connection: Connection, kept: LogLine) -> Recording:
    query = LogQuery(topic="decisions", decision=kept.source)
    answer = await fetch_logs(connection, [kept.server], query)
    try:
        recording = Recording.model_validate(json.loads(unpack(answer.lines[0].text)))
    except (IndexError, ValueError):
        why = answer.notes.get(kept.server, "the record is missing or damaged")
        text = f"{kept.server} cannot send decision {kept.source}: {why}"
        raise Failure(text, ExitCode.FAILED, "clusterctl replay") from None
    recording.specs = dict((await connection.repository.read(recording.revision)).objects)
    return recording


@dataclass(frozen=True)
class Replay:
    recording: Recording
    snapshot: Snapshot
    decision: Decision

    @classmethod
    def of(cls, recording: Recording, found: SpecSet) -> "Replay":
        try:
            if (specs := specs_of(found, recording.revision)) is None:
                raise ValueError("the recorded specs have no Cluster object")
            snapshot = load_inputs(recording.inputs, specs)
        except (TypeError, ValueError) as error:
            text = f"cannot read this decision of version {recording.version}: {error}"
            raise Failure(text.splitlines()[0], ExitCode.USAGE, "clusterctl version") from None
        return cls(recording, snapshot, decide(snapshot))

    @property
    def differences(self) -> list[str]:
        return list(_differences("", self.recording.actions, dump_actions(self.decision)))

    @property
    def steps(self) -> list[str]:
        reasons = (one for one in reasons_of(self.decision) if one.name != "group_judged")
        found = [Step.of(event_of(one, self.snapshot.me, 0.0)).text for one in reasons]
        for write in self.decision.writes:
            record = write.record
            if isinstance(record, Verdict) and write.reason:
                found.append(
                    "; ".join((f"group {record.group} is {record.phase}", *record.reasons))
                )
            granted = write.reason is not None and write.reason.name == "group_granted"
            if isinstance(record, Verdict) or (isinstance(record, Ownership) and granted):
                found += [
                    f"{one.server} is {'' if one.eligible else 'not '}eligible for {record.group}: "
                    + one.reason
                    for one in record.candidates
                ]
        return list(dict.fromkeys(found))

    def to_json(self) -> dict[str, Any]:
        """Return the JSON document of `replay -o json`."""
        return {
            "id": self.recording.id,
            "time": iso(self.snapshot.wall),
            "server": self.snapshot.me,
            "revision": self.recording.revision,
            "same": not self.differences,
            "steps": self.steps,
            "differences": self.differences,
        }

    def lines(self) -> Iterator[str]:
        snapshot, recording, differences = self.snapshot, self.recording, self.differences
        yield (
            f"decision {recording.id} of {snapshot.me} (role: {role(snapshot)}) at "
            f"{iso(snapshot.wall)}, specs r{recording.revision}, version {recording.version}"
        )
        rows = map(self._server, sorted(snapshot.specs.servers))
        yield from ("", *table(("SERVER", "SEEN AS", "LAST HEARD", "SESSION", "OWNED"), rows))
        yield from ("", "Decided again", *(f"  {step}" for step in self.steps or ["nothing"]), "")
        yield (
            "the replayed decision differs from the recorded decision:"
            if differences
            else "the replayed decision matches the recorded decision"
        )
        yield from (f"  {line}" for line in differences)

    def _server(self, name: str) -> tuple[str, ...]:
        snapshot = self.snapshot
        peer = snapshot.peers.peers.get(name)
        heard = f"{snapshot.now - peer.heard_at:.3f} s before" if peer and peer.heard_at else ""
        owned = sorted(
            g
            for g, one in snapshot.ownerships.items()
            if one.record.owner == name and not is_instance(g)
        )
        session = "yes" if name in snapshot.sessions else "no"
        return name, standing(snapshot, name), heard, session, ",".join(owned)


def _differences(place: str, then: Any, now: Any) -> Iterator[str]:
    if isinstance(then, dict) and isinstance(now, dict):
        for key in (key for key in then | now if key not in _DIGESTS):
            name = f"{place} {key.rpartition('/run/')[2]}".lstrip()
            if key in then and key in now:
                yield from _differences(name, then[key], now[key])
            else:
                when, value = ("then", then[key]) if key in then else ("now", now[key])
                yield f"{name}: only {when}: {_short(value)}"
    elif isinstance(then, list) and isinstance(now, list):
        for number, pair in enumerate(zip_longest(then, now)):
            yield from _differences(f"{place}[{number}]", *pair)
    elif then != now:
        yield f"{place}: {_short(then)} → {_short(now)}"


def _short(value: object) -> str:
    text = json.dumps(value)
    return text if len(text) <= 80 else f"{text[:80]}..."
