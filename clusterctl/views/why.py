"""Explains an object's state from the last decision about it and the preceding events.

Called by `clusterctl why`. It uses only stored records and events, so it cannot show anything that
was not recorded.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from clusterctl.client.objects import Ref
from clusterctl.views.cluster_state import ClusterState
from clusterctl.views.cordon import cordon_words, undrain
from clusterctl.views.events import concerns
from clusterctl.views.group import GroupView, group_view, iso
from clusterctl.views.group_model import InstanceView
from clusterctl.views.instances import attributes_on
from clusterctl.views.liveness import fence_reason
from clusterctl.views.maintenance import (
    pause_for,
)
from clusterctl.views.monitor import monitor_view
from clusterctl.views.server import server_view
from clusterctl.views.stored import StoredRecords
from clusterctl.views.timeline import Step, chain_of_group, chain_of_monitor, chain_of_server
from reconciler.decide.records import Candidate, EventRecord, Ownership, Phase, Proof
from reconciler.decide.records.maintenance import pause_words

if TYPE_CHECKING:
    from specs.spec_set import SpecSet


@dataclass(frozen=True, slots=True)
class Explanation:
    """The result of `clusterctl why`.

    `because` holds the reasons, the most important first. `decided` is the last decision, made by
    `decided_by`. `chosen` is the server that was selected from `candidates`. If the candidates are
    from an earlier placement, `candidates_wall` is the time of that placement.
    """

    subject: str
    state: str
    where: str = ""
    because: tuple[str, ...] = ()
    decided: str = ""
    decided_wall: float = 0.0
    decided_by: str = ""
    proof: str = ""
    candidates: tuple[Candidate, ...] = ()
    candidates_wall: float = 0.0
    chosen: str | None = None
    steps: tuple[Step, ...] = ()
    next_command: str = ""
    more: Mapping[str, str] = field(default_factory=dict)
    instances: tuple[InstanceView, ...] = ()

    def to_json(self) -> dict[str, Any]:
        """Return the JSON document of `why -o json`."""
        began = self.steps[0].at_wall if self.steps else 0.0
        return {
            "object": self.subject,
            "state": self.state,
            "where": self.where,
            "because": list(self.because),
            "decision": self.decided,
            "at": iso(self.decided_wall),
            "by": self.decided_by,
            "proof": self.proof,
            "chosen": self.chosen,
            "candidates": [
                {"server": c.server, "eligible": c.eligible, "reason": c.reason}
                for c in self.candidates
            ],
            "timeline": [
                {
                    "at": iso(step.at_wall),
                    "ms": round((step.at_wall - began) * 1000, 1),
                    "by": step.server,
                    "event": step.event,
                    "text": step.text,
                }
                for step in self.steps
            ],
            "next": self.next_command,
            "more": dict(self.more),
            **({"instances": [one.to_json() for one in self.instances]} if self.instances else {}),
        }


def explain_group(name: str, records: StoredRecords, events: Sequence[EventRecord]) -> Explanation:
    view = group_view(name, records)
    ownership, verdict = records.groups.get(name), records.verdicts.get(name)
    granted = _granted(name, ownership, events)
    troubled = view.phase in (Phase.BLOCKED, Phase.FAILED, Phase.OFFLINE)
    because = view.reasons or ((view.cause,) if view.cause else ())
    if not troubled and view.cause and view.cause not in because:
        because = (view.cause, *because)
    if (pause := pause_for(records, f"group/{name}")) is not None:
        because = (pause_words(pause), *because)
    by = granted.server if granted else (ownership.decided_by if ownership else "")
    at = granted.at_wall if granted else (ownership.since_wall if ownership else 0.0)
    # An outdated instance only waits for the others.
    repairs = [one.next_command for one in view.instances if not one.role.is_healthy]
    return Explanation(
        subject=f"group/{name}",
        state=str(view.phase),
        where=view.owner or "",
        because=because,
        decided=_decided(ownership),
        decided_wall=at,
        decided_by=by,
        proof=_proof(name, ownership, records),
        candidates=view.candidates,
        candidates_wall=0.0 if verdict is not None and verdict.candidates else at,
        chosen=None if troubled else view.owner,
        steps=chain_of_group(name, ownership, at, troubled, events),
        next_command=view.next_command or next(filter(None, repairs), ""),
        more=_failures(view),
        instances=view.instances,
    )


def _placement(group: str, specs: "SpecSet", records: StoredRecords) -> dict[str, str]:
    """Return, for each server, how its labels and attributes now meet the `placement` rules."""
    found = {}
    rules = specs.groups[group].spec.placement if group in specs.groups else ()
    for server in specs.eligible_servers(group) if rules else ():
        labels = specs.servers[server].metadata.labels if server in specs.servers else {}
        attributes, texts = attributes_on(server, records), []
        for rule in rules:
            kind, name = ("label", rule.label) if rule.label else ("attribute", rule.attribute)
            value = (labels if rule.label else attributes).get(name or "", "not set")
            if not (why := rule.mismatch(labels, attributes)):
                texts.append(f"{kind} {name} is {value}")
            elif rule.rule == "require":
                texts.append(f"{why} (required: not met)")
            else:
                texts.append(f"{why} (preferred: not met)")
        found[f"placement on {server}"] = "; ".join(texts)
    return found


def _granted(
    name: str, ownership: Ownership | None, events: Iterable[EventRecord]
) -> EventRecord | None:
    if ownership is None:
        return None
    found = None
    for event in events:
        fields = event.fields
        if event.name == "group_granted" and fields.get("group") == name:
            found = event if fields.get("epoch") == ownership.epoch else found
    return found if ownership.owner is not None else None


def _decided(ownership: Ownership | None) -> str:
    if ownership is None:
        return "no server has been chosen yet"
    if ownership.owner is None:
        return f"no server owns the group; the last epoch was {ownership.epoch}"
    text = f"given to {ownership.owner} at epoch {ownership.epoch}"
    if ownership.releasing:
        return f"{text}, and later asked to release it"
    previous = ownership.previous_owner
    return f"{text}, from {previous}" if previous and previous != ownership.owner else text


def _proof(name: str, ownership: Ownership | None, records: StoredRecords) -> str:
    """Explain why the previous owner cannot run the group any more, as its fence device or the
    server itself reported it."""
    if ownership is None or ownership.owner is None:
        return ""
    previous = ownership.previous_owner or ""
    fence, release = records.fences.get(previous), records.releases.get(name)
    if ownership.proof is Proof.NEVER_OWNED:
        return "the group had no previous owner"
    if ownership.proof is Proof.RELEASED:
        known = release is not None and release.epoch == ownership.epoch - 1
        return f"released by {previous}" + (f": {release.cause}" if release and known else "")
    if fence is None or not fence.proves_off:
        return str(ownership.proof)
    detail = f": {fence.detail}" if fence.detail else ""
    took = f" ({fence.duration_ms:.0f} ms)" if fence.duration_ms else ""
    return f"{ownership.proof} by {fence.executor}{detail}{took}"


def _failures(view: GroupView) -> dict[str, str]:
    return {
        f"failed on {failure.server} at epoch {failure.epoch}": failure.reason
        for failure in view.failures
    }


def explain_resource(
    name: str, group: str, records: StoredRecords, events: Sequence[EventRecord]
) -> Explanation:
    """Explain a resource's state from the state of its group and from its own events."""
    view = group_view(group, records, [(name, "")])
    resource = next((one for one in view.resources if one.name == name), None)
    of_group = explain_group(group, records, events)
    own = [
        event
        for event in events
        if "resource" in event.fields and concerns(event, "Resource", name)
    ]
    because = [resource.reason] if resource and resource.reason else []
    if resource is not None and resource.stopped:
        because.append("stopped by an operator")
    if view.phase is not Phase.ONLINE or not because:
        because.append(f"group/{group} is {view.phase}")
        because.extend(of_group.because)
    start = f"clusterctl start resource/{name}"
    return Explanation(
        subject=f"resource/{name}",
        state=resource.state if resource else "unknown" if view.owner else "inactive",
        where=view.owner or "",
        because=tuple(because),
        decided=of_group.decided,
        decided_wall=of_group.decided_wall,
        decided_by=of_group.decided_by,
        steps=tuple(Step.of(event) for event in own[-10:]),
        next_command=start if resource and resource.stopped else of_group.next_command,
        more={"restarts": str(resource.restarts)} if resource and resource.restarts else {},
        instances=view.instances if resource and resource.active_on is not None else (),
    )


def explain_server(name: str, records: StoredRecords, events: Sequence[EventRecord]) -> Explanation:
    view = server_view(name, records)
    fence = view.last_fence
    because = list(view.reasons)
    requested = [e for e in events if e.name == "fence_requested" and _about(e, name)]
    asked = str(requested[-1].fields.get("why", "")) if requested else ""
    if fence is not None:
        word = "was fenced" if fence.proves_off else "could not be fenced"
        why = f": {fence_reason(asked)}" if asked and fence.proves_off else ""
        because.append(f"{name} {word}{why}")
    lost = view.state == "unknown" and bool(view.groups)
    next_command = f"clusterctl fence confirm {name}" if lost else ""
    if words := cordon_words(name, records):
        because.append(f"{name} {words}")
        next_command = next_command or undrain(name, records)
    return Explanation(
        subject=f"server/{name}",
        state=view.state,
        because=tuple(because),
        decided=f"last fence: {fence.outcome}" if fence else "",
        decided_wall=fence.at_wall if fence else 0.0,
        decided_by=requested[-1].server if requested else (fence.executor if fence else ""),
        proof=f"{fence.executor}: {fence.detail}" if fence and fence.proves_off else "",
        steps=chain_of_server(name, events),
        next_command=next_command,
        more={"owns": ", ".join(view.groups)} if view.groups else {},
    )


def _about(event: EventRecord, server: str) -> bool:
    return bool(event.fields.get("server") == server)


def explain_monitor(
    name: str, records: StoredRecords, events: Sequence[EventRecord]
) -> Explanation:
    view = monitor_view(name, records)
    worst = view.worst
    because = [text for text in (worst.reason, worst.waiting) if text] if worst else []
    last = max(view.servers, key=lambda status: status.last_step_wall or 0.0, default=None)
    stepped = last is not None and last.last_step_wall is not None
    return Explanation(
        subject=f"monitor/{name}",
        state=view.state.value,
        where=", ".join(view.on),
        because=tuple(because),
        decided=f"last step of its recovery: {last.last_step}" if last and stepped else "",
        decided_wall=(last.last_step_wall or 0.0) if last else 0.0,
        decided_by=last.server if last and stepped else "",
        steps=chain_of_monitor(name, events),
        more={
            status.server: f"{status.restarts} restarts and {status.failovers} failovers so far"
            for status in view.servers
            if status.restarts or status.failovers
        },
    )


EXPLAINED_KINDS = ("Group", "Resource", "Server", "Monitor")


def explained(ref: Ref, cluster: ClusterState, events: list[EventRecord]) -> Explanation:
    """Return the explanation of one object. `cluster` must have the specs of its kind.

    A group also needs those of the servers and server groups.
    """
    if ref.kind == "Group":
        told = explain_group(ref.name, cluster.records, events)
        rules = _placement(ref.name, cluster.specs, cluster.records) if cluster.specs else {}
        return replace(told, more={**told.more, **rules})
    if ref.kind == "Server":
        return explain_server(ref.name, cluster.records, events)
    if ref.kind == "Monitor":
        return explain_monitor(ref.name, cluster.records, events)
    specs = cluster.specs
    group = specs.resources[ref.name].spec.group if specs else ""
    return explain_resource(ref.name, group, cluster.records, events)
