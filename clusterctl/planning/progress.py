"""Tracks an applied plan until the agents have read it and each of its groups is stable."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, replace
from enum import StrEnum

from clusterctl.client.connection import Connection
from clusterctl.client.watches import close, tell_silence
from clusterctl.forecast.preview import Impact, ImpactKind
from clusterctl.planning.instance_progress import InstanceProgress
from clusterctl.planning.outage import STARTED, STOPPED, measured_ms
from clusterctl.planning.plan import Plan
from clusterctl.views.cluster_state import follow
from clusterctl.views.drift import lagging
from clusterctl.views.events import parse_event
from clusterctl.views.group import GroupView, group_view
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.records import EventRecord, GroupStatus, Phase
from reconciler.decide.snapshot import resource_digest
from specs.instances import plain_name

LATE_EVENTS_S = 3.0
"""Events reach the store after the status. The measurement waits this long for them."""

_NOT_AWAITED = (ImpactKind.STAY, ImpactKind.GROW, ImpactKind.LATER, ImpactKind.MAY_MOVE)
_STEPS = (STOPPED, STARTED, "resource_start_failed", "resource_stop_failed", "group_failed")


class Result(StrEnum):
    DONE = "done"
    FAILED = "failed"
    PENDING = "pending"


@dataclass(frozen=True, slots=True)
class Outcome:
    """The rollout progress of a group or a server. `subject` is like `group/web`."""

    subject: str
    result: Result
    text: str
    interrupted: bool = False
    outage_ms: float | None = None


async def store_position(connection: Connection) -> int:
    """Return the store's current revision.

    Read before an apply, it separates the apply's events from older ones without relying on clocks.
    """
    return (await connection.store.list(connection.keys.head)).revision


class Rollout:
    """Tracks the rollout of one applied plan.

    `revision` is the spec revision that the apply stored. `since` is the store's revision before
    the apply (`store_position`).
    """

    def __init__(self, plan: Plan, revision: int, since: int) -> None:
        self._plan, self._revision, self._since = plan, revision, since
        self._records, self._specs = plan.records, specs_of(plan.proposal.new, revision)
        self._changed = asyncio.Event()
        self._events: dict[str, list[EventRecord]] = defaultdict(list)
        self._effects: dict[str, list[Impact]] = {}
        for effect in plan.effects:
            if effect.kind not in _NOT_AWAITED:
                self._effects.setdefault(effect.group, []).append(effect)

    async def follow(
        self, connection: Connection, on_step: Callable[[EventRecord], None], timeout_s: float
    ) -> list[Outcome]:
        """Report each stop and start to `on_step`, and return the outcomes of the rollout.

        After `timeout_s`, return the outcomes so far.
        """
        async with asyncio.TaskGroup() as tasks:
            watches = (
                tasks.create_task(self._watch_records(connection)),
                tasks.create_task(self._watch_events(connection, on_step)),
            )
            await self._wait_while(lambda one: one.result is Result.PENDING, timeout_s)
            await self._wait_while(
                lambda one: one.interrupted and one.outage_ms is None, LATE_EVENTS_S
            )
            for watch in watches:
                watch.cancel()
        outcomes = self._outcomes()
        if any(one.result is Result.PENDING for one in outcomes):
            await store_position(connection)  # raises if it is the store that is late
        return outcomes

    async def _wait_while(self, is_open: Callable[[Outcome], bool], timeout_s: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while any(map(is_open, self._outcomes())):
                    self._changed.clear()
                    await self._changed.wait()

    async def _watch_records(self, connection: Connection) -> None:
        is_told = False

        def tell_once(reason: str) -> None:
            nonlocal is_told
            if not is_told:
                tell_silence(reason)
            is_told = True

        async with aclosing(follow(connection, on_silence=tell_once)) as states:
            async for state in states:
                self._records, is_told = state.records, False
                self._changed.set()

    async def _watch_events(
        self, connection: Connection, on_step: Callable[[EventRecord], None]
    ) -> None:
        batches = connection.store.watch(connection.keys.events)
        try:
            async for batch in batches:
                new = (v for _, v in batch.changes if v and v.create_revision > self._since)
                for event in filter(None, map(parse_event, new)):
                    group = str(event.fields.get("group"))
                    self._events[group].append(event)
                    if plain_name(group) in self._effects and event.name in _STEPS:
                        on_step(event)
                self._changed.set()
        finally:
            await close(batches)

    def _outcomes(self) -> list[Outcome]:
        found = [self._of_group(group, effects) for group, effects in self._effects.items()]
        if not self._records.sessions:
            found.append(
                Outcome("cluster", Result.FAILED, "has no running agent to apply the change")
            )
        return found + [
            Outcome(f"server/{name}", Result.PENDING, f"has not read r{self._revision}")
            for name in lagging(self._records, self._revision)
        ]

    def _of_group(self, group: str, effects: Sequence[Impact]) -> Outcome:
        view = group_view(group, self._records)
        if (of_instances := [one for one in effects if one.servers]) and self._specs is not None:
            progress = InstanceProgress(
                self._plan.records, self._records, self._specs, self._revision
            )
            if text := progress.failure(group):
                return Outcome(f"group/{group}", Result.FAILED, f"is {view.phase}; {text}")
            text = progress.waits_for(group, of_instances)
            effects = [one for one in effects if not one.servers]
            if text and not any(one.kind is ImpactKind.NOWHERE for one in effects):
                return Outcome(f"group/{group}", Result.PENDING, f"is {view.phase}; {text}")
            if not effects:
                return self._after_instances(view)
        results = {self._result(effect, view) for effect in effects}
        result = next(one for one in (Result.FAILED, Result.PENDING, Result.DONE) if one in results)
        text = f"is {view.phase}" + (f" on {view.owner}" if view.owner else "")
        if effects[0].kind is ImpactKind.NOWHERE:
            text = effects[0].text
        elif result is not Result.DONE:
            text += f": {'; '.join(view.reasons) or 'the agent has not acted on the change yet'}"
        outcome = Outcome(f"group/{group}", result, text)
        outage = next((one for one in effects if one.stops_on and one.starts_on), None)
        if outage is None or result is not Result.DONE:
            return outcome
        names = outage.resources or [one.name for one in view.resources if one.state == "active"]
        took = measured_ms(self._events[group], names, self._records)
        return replace(outcome, interrupted=bool(names), outage_ms=took)

    def _after_instances(self, view: GroupView) -> Outcome:
        """Return the outcome of a group that may still be moving after its instances restarted."""
        was_online = group_view(view.name, self._plan.records).phase is Phase.ONLINE
        text = f"is {view.phase}" + (f" on {view.owner}" if view.owner else "")
        if view.phase is Phase.ONLINE or not was_online:
            roles = ", ".join(f"{one.server} {one.word}" for one in view.instances)
            return Outcome(
                f"group/{view.name}", Result.DONE, f"{text} ({roles})" if roles else text
            )
        result = Result.FAILED if view.needs_person else Result.PENDING
        return Outcome(f"group/{view.name}", result, f"{text}: {'; '.join(view.reasons)}")

    def _result(self, effect: Impact, view: GroupView) -> Result:
        before = group_view(effect.group, self._plan.records)
        is_news = (view.phase, view.epoch) != (before.phase, before.epoch)
        # A group that has failed on its owner is about to be tried on the next server.
        is_given_up = view.needs_person or view.owner is None
        has_failed = view.phase in (Phase.FAILED, Phase.BLOCKED) and is_given_up and is_news
        if effect.kind is ImpactKind.STOP and not effect.resources and view.owner is None:
            return Result.DONE
        if effect.kind is ImpactKind.NOWHERE or has_failed:
            return Result.FAILED
        report = self._records.group_status.get((view.owner or "", effect.group))
        if report is None or view.phase is not Phase.ONLINE or report.revision < self._revision:
            return Result.PENDING
        if effect.resources and view.epoch == before.epoch:
            return self._in_place(effect, report)
        if view.epoch == before.epoch and effect.kind is not ImpactKind.UNKNOWN:
            return Result.PENDING
        return Result.FAILED if report.retries else Result.DONE

    def _in_place(self, effect: Impact, report: GroupStatus) -> Result:
        """Return the rollout progress of a change that affects only some resources of a group.

        The revision in the owner's report is not enough, because the owner reports a new revision
        before acting on it.
        """
        before = self._plan.records.group_status.get((report.server, report.group), report)
        if any(r.resource in effect.resources and r not in before.retries for r in report.retries):
            return Result.FAILED
        now, earlier = ({one.name: one for one in each.resources} for each in (report, before))
        specs = self._specs.resources if self._specs else {}

        def has_followed(name: str) -> bool:
            if effect.kind is ImpactKind.STOP:
                return name not in now or now[name].state == "inactive"
            if name not in now or now[name].state != "active":
                return False
            if report.proven and name in specs:
                return report.proven.get(name) == resource_digest(specs[name])
            return now[name] != earlier.get(name)  # agents of the first release report no digests

        return Result.DONE if all(map(has_followed, effect.resources)) else Result.PENDING
