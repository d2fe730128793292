"""Builds a lab from a cluster's specs, injects faults, and reports what a client observes."""

import asyncio
import json
import os
import shutil
import signal
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from clusterctl.actions.operations import finished, request, who
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.settings import Choice
from clusterctl.forecast.instances import assumed_attributes
from clusterctl.forecast.model import Model, longest_silence_s
from clusterctl.forecast.outcome import GroupOutcome, Outcome, simulate, story_of
from clusterctl.forecast.scenario import Faults, Subject
from clusterctl.forecast.wiring import Wiring
from clusterctl.lab import down, handover, inside, plan, up
from clusterctl.lab.demo.lab_program import LabProgram
from clusterctl.lab.faults import Cut, cut, spare_host
from clusterctl.lab.forecast.stand_ins import PROGRAM, StandIns
from clusterctl.views.cluster_state import read_run
from clusterctl.views.events import read_events
from clusterctl.views.group import group_view
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import OperationKind
from reconciler.ports.store import StoreError

MAX_RESOURCES = 300
START_S = 90.0
CALM_S = 3.0
MAX_DURATION_S = 600.0
_ENDINGS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class _Client(LabProgram):
    """Tracks where each group runs in the lab, and how long each group has been unavailable."""

    def __init__(self, lab: plan.Plan, endpoints: Mapping[str, object]) -> None:
        super().__init__(lab.directory, ["-P", PROGRAM, "client", json.dumps(endpoints)], START_S)
        self.servers: dict[str, list[str]] = defaultdict(list)
        self.serving: set[str] = set()
        self.outages: dict[str, float] = defaultdict(float)
        self.changed_wall = 0.0
        self._lost_wall: dict[str, float] = {}

    def hear(self, event: str, said: dict[str, Any]) -> None:  # noqa: ARG002
        group, self.changed_wall = said["group"], time.time()
        self.servers[group] = said["servers"]
        if said["serves"]:
            self.serving.add(group)
            self.outages[group] += said["at"] - self._lost_wall.pop(group, said["at"])
        elif group in self.serving:
            self.serving.remove(group)
            self._lost_wall[group] = said["at"]


class Rehearsal:
    """Injects faults into a lab copy of a cluster, and observes the result.

    The lab is observed for `watch_s`, or by default until no further change is expected.
    """

    def __init__(
        self, subject: Subject, faults: Faults, watch_s: float | None, say: Callable[[str], None]
    ) -> None:
        specs = subject.specs
        if len(specs.servers) > plan.SERVER_LIMIT or len(specs.resources) > MAX_RESOURCES:
            text = (
                f"a lab supports at most {plan.SERVER_LIMIT} servers and {MAX_RESOURCES} resources"
            )
            raise Failure(text, ExitCode.USAGE, "clusterctl simulate")
        if lack := _unlike_a_labs_pair(subject):
            text = f"refused: two servers in a lab are always a protected pair, but here {lack}"
            raise Failure(text, ExitCode.REFUSED, "clusterctl simulate")
        self._subject, self._faults, self._watch_s, self._say = subject, faults, watch_s, say
        self._stand_ins = StandIns(specs, subject.records)
        self._names = self._stand_ins.names
        self._cuts: list[Cut] = self._stand_ins.cuts(faults)
        self._forecast = simulate(subject, faults)
        self._places = {g.name: self._names[g.before] for g in self._forecast.groups if g.before}

    def run(self) -> Outcome:
        """Run the rehearsal, and always remove the lab afterwards.

        Raises `LabError` or `Failure`.
        """
        self._say(f"building a lab of {len(self._names)} servers; the real ones are not touched")
        with _lab(len(self._names), self._subject.specs.timing.profile) as lab:
            endpoints = self._stand_ins.endpoints()
            for address in {address for some in endpoints.values() for address, _ in some}:
                route = ["ip", "route", "replace", address, "dev", plan.INTERFACES["public"]]
                inside.run_on(lab, lab.node(plan.CLIENT), route)
            return asyncio.run(self._play(lab, _Client(lab, endpoints)))

    async def _play(self, lab: plan.Plan, client: _Client) -> Outcome:
        cli = CliContext(Choice(context=str(lab.directory / "context.yaml")))
        async with connected(cli) as connection, client:
            self._say("starting placeholder services for the groups")
            # Bypass the checks of `apply`, which would refuse addresses outside the lab's networks.
            await connection.repository.apply(
                self._stand_ins.texts(lab),
                source="cli",
                author=who(),
                message="rehearsal",
                expected_head=await connection.repository.head(),
            )
            await self._arrange(connection, client)
            self._say("injecting the faults, and observing the groups")
            client.outages.clear()
            began = await asyncio.to_thread(self._break, lab)
            await self._watch(client, began)
            return await self._outcome(connection, client, began)

    async def _arrange(self, connection: Connection, client: _Client) -> None:
        """Move each group to the lab server that represents its owner in the real cluster."""

        async def operate(kind: OperationKind, target: str, **more: Any) -> None:
            await finished(connection, await request(connection, kind, target, **more), START_S)

        specs, records = self._subject.specs, self._subject.records
        cold = simulate(Subject(specs, dict.fromkeys(specs.servers, True), 0.0), Faults())
        starting = {group.name for group in cold.groups if group.serves}
        if records is not None and assumed_attributes(specs):
            # The lab has the real attributes, with which a group may have no server.
            starting &= {name for name, one in records.groups.items() if one.owner}
        await client.until(
            lambda: starting <= client.serving, "the lab's placeholder services did not start"
        )
        for group in self._stand_ins.groups:
            if client.servers[group] not in ([], [self._places.get(group)]):
                await operate(OperationKind.STOP, f"group/{group}", preempt=True)
        owners = {name: one.owner for name, one in (await read_run(connection)).groups.items()}
        missing = {g: there for g, there in self._places.items() if owners.get(g) != there}
        starts = (operate(OperationKind.START, f"group/{g}", to=to) for g, to in missing.items())
        await asyncio.gather(*starts)
        for name in records.cordons.keys() & self._names.keys() if records else ():
            await operate(OperationKind.DRAIN, f"server/{self._names[name]}")
        await client.until(
            lambda: all(
                client.servers[group] == [there] and group in client.serving
                for group, there in self._places.items()
            ),
            "the lab's groups could not be moved to the servers that run them in the real cluster",
        )
        await asyncio.sleep(CALM_S)  # for the agents' first tests of their fence devices

    def _break(self, lab: plan.Plan) -> float:
        """Inject the faults, and return when they began.

        Servers that are off in the real cluster are powered off too.
        """
        for name in self._faults.unfenceable:
            inside.ask_daemon(lab, {"do": "bmc", "server": self._names[name], "mode": "dead"})
        dead, began = self._faults.killed | Wiring.of(self._subject).off, time.time()
        if self._cuts:
            cut(lab, self._cuts)
            spare_host(lab)  # the store may go on in the public network, which only servers reach
        # The stand-ins' addresses are in no network of the lab, so only a lost carrier moves them.
        for one in self._cuts:
            if one.network == "public":
                port = plan.port_name(lab.node(one.server), one.network)
                inside.run_in_lab(lab, ["ip", "link", "set", port, "down"])
        if dead:
            inside.press(lab, [lab.server(self._names[name]) for name in dead], "crash")
        return began

    async def _watch(self, client: _Client, began: float) -> None:
        if self._watch_s is not None:
            await asyncio.sleep(self._watch_s)
            return
        pings = self._stand_ins.pings.values() if self._cuts else ()
        slowest = (p.start_delay + (p.interval + p.timeout) * (p.retry + 1) for p in pings)
        patience_s = longest_silence_s(self._subject.specs.timing) + max(slowest, default=0.0)
        # Where a server may have lost the store, a group that serves now may still be stopped.
        is_simple = not self._cuts and self._forecast.has_quorum
        while time.time() - began < MAX_DURATION_S:
            is_over = is_simple and self._places.keys() <= client.serving
            if time.time() - max(began, client.changed_wall) > (CALM_S if is_over else patience_s):
                return
            await asyncio.sleep(0.2)

    async def _outcome(self, connection: Connection, client: _Client, began: float) -> Outcome:
        records, events, real = None, [], self._stand_ins.in_own_words
        with suppress(StoreError):  # the faults may have cost the quorum
            records, events = await read_run(connection), await read_events(connection)
        groups = [self._group(name, client, records) for name in self._stand_ins.groups]
        surprises = [
            f"`simulate` predicted a different outcome for {seen.name}: {told.fate} "
            f"{','.join(told.after)}"
            for seen, told in zip(groups, self._forecast.groups, strict=True)
            if (seen.fate, seen.after) != (told.fate, told.after)
        ]
        return Outcome(
            groups=groups,
            story=[(at, real(text)) for at, text in story_of(events, began)],
            has_quorum=records is not None,
            weak_points=None if surprises else self._forecast.weak_points,
            notes=[*surprises, *states_left_out(self._subject), *self._stand_ins.notes()],
        )

    def _group(self, name: str, client: _Client, records: StoredRecords | None) -> GroupOutcome:
        real, serves = self._stand_ins.in_own_words, name in client.serving
        view = group_view(name, records) if records and not serves else None
        return GroupOutcome(
            name=name,
            before=real(self._places.get(name, "")) or None,
            after=[real(server) for server in client.servers[name]],
            serves=serves,
            outage_s=client.outages[name],
            reason=real(view.reasons[0]) if view and view.reasons else "",
            next_command=real(view.next_command) if view else "",
        )


def _unlike_a_labs_pair(subject: Subject) -> str:
    """Explain why two servers would not fail over as those of a lab do; "" if they would."""
    servers = sorted(subject.specs.servers)
    if len(servers) != 2:
        return ""
    model = Model(subject)
    if not model.is_pair:
        return "they are not a pair"
    for name in servers:
        after = model.after(Faults(killed=frozenset({name})), timed=False)
        if not after.wiring.has_quorum:
            return after.pair_waits.text if after.pair_waits else f"the store depends on {name}"
    return ""


def states_left_out(subject: Subject) -> Iterator[str]:
    """Yield the conditions that may hinder a failover in the live cluster, but not in the lab."""
    wiring = Wiring.of(subject)
    pauses = subject.records.pauses.values() if subject.records else ()
    lacking = {
        "the pause of": {pause.target for pause in pauses},
        "the failing fence devices of": {victim for _, victim, _ in wiring.failed_tests},
        "the lost heartbeats of": {peer for _, peer, _ in wiring.lost} - wiring.off,
    }
    for what, names in lacking.items():
        if names:
            yield f"the lab does not reproduce {what} {', '.join(sorted(names))}"
    if subject.specs.cluster.spec.pair and len(subject.specs.servers) == 2:
        yield "the lab does not reproduce the cluster's `pair` settings, which choose the winner"


@contextmanager
def _lab(servers: int, profile: str) -> Iterator[plan.Plan]:
    # The commands that install the lab must not inherit the real cluster's connection settings.
    for name in ("CLUSTERCTL_ENDPOINTS", "CLUSTERCTL_CLUSTER", "CLUSTERCTL_CONTEXT"):
        os.environ.pop(name, None)
    handlers = {number: signal.getsignal(number) for number in _ENDINGS}
    for number in _ENDINGS[1:]:
        signal.signal(number, lambda *_: signal.raise_signal(signal.SIGINT))
    signal.signal(signal.SIGINT, signal.default_int_handler)
    directory, lab = Path(tempfile.mkdtemp(prefix="clusterctl-rehearsal-")), None
    try:
        lab = up.make_plan(directory, "rehearsal", servers, profile=profile)
        for step in (up.bring_up, up.install, handover.hand_over):
            step(lab, lambda _: None)
        yield lab
    finally:
        for number in _ENDINGS:
            signal.signal(number, signal.SIG_IGN)  # a second Ctrl-C must not leave half a lab
        if lab is not None:
            down.take_down(lab, up.INDEX_DIRECTORY, keep_files=False)
        shutil.rmtree(directory, ignore_errors=True)
        for number, handler in handlers.items():
            signal.signal(number, handler)
