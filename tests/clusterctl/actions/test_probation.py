"""An update spares the last good server until the moved groups have passed their monitors."""

from typing import Any

import pytest

from reconciler.decide.records import MonitorState, MonitorStatus, OperationKind
from reconciler.decide.records.maintenance import (
    CLUSTER,
    Pause,
    Procedure,
    ProcedureKind,
    ProcedureState,
    ProcedureStep,
)
from specs.document import Metadata
from specs.monitor import Monitor, MonitorSpec
from tests.clusterctl.actions.obedient import Obedient


class Update(Obedient):
    """n2 and n3 are updated, and db and app have just moved from n1 to n2."""

    def __init__(self, monitor: dict[str, Any] | None = None, **db: Any) -> None:
        needs_db = {"with": [{"group": "db"}], "after": [{"group": "db"}]}
        groups = {"app": needs_db, "db": {"stopAfter": [{"group": "app"}], **db}}
        homes = dict.fromkeys(groups, "n1")
        super().__init__(groups, homes)
        spec = MonitorSpec.model_validate(
            {"type": "plain", "target": "group/app"} | (monitor or {})
        )
        self.resource("server", "app")
        self.monitors["http"] = Monitor(metadata=Metadata(name="http"), spec=spec)
        given = {"servers": ("n1", "n2", "n3"), "done": ("n2", "n3"), "homes": homes}
        self.put("procedures", CLUSTER, Procedure(id="1", kind=ProcedureKind.UPDATE, **given))
        self.play()
        assert self.online == {"app": "n2", "db": "n2"}

    def probed(self, state: str, server: str = "n2", ago: float = 0.0) -> "Update":
        self.monitor_status[server, "http"] = MonitorStatus(
            monitor="http", server=server, state=MonitorState(state), probed_wall=self.wall - ago
        )
        return self

    def after(self, seconds: float) -> Procedure:
        self.play()
        self.at(seconds)
        self.play()
        return self.tables["procedures"][CLUSTER].record

    def assert_back(self, seconds: float = 30) -> None:
        procedure = self.after(seconds)
        assert (procedure.state, procedure.attempt) == (ProcedureState.HALTED, 0)
        assert (self.online, procedure.retreat) == ({"app": "n1", "db": "n1"}, {})


@pytest.mark.parametrize(
    ("monitor", "server"),
    [
        ({}, "n2"),
        ({"target": "resource/server"}, "n2"),
        ({"target": "server", "activeWith": "group/db"}, "n2"),
        ({"timing": "always"}, "n2"),
        ({"timing": "always", "servers": ["n3"]}, "n3"),
    ],
)
def test_only_a_fresh_pass_that_lasts_lets_it_go_on(monitor: dict[str, Any], server: str) -> None:
    update = Update(monitor)
    assert update.probed("healthy", server, ago=1).after(20).step is ProcedureStep.DRAIN
    if server != "n2":  # Its clock may be ahead of the owner's.
        assert update.probed("healthy", server).after(40).step is ProcedureStep.DRAIN
    for state, seconds in (("unknown", 20), ("healthy", 6), ("suspect", 20), ("healthy", 6)):
        assert update.probed(state, server).after(seconds).step is ProcedureStep.DRAIN
    assert update.after(6).step is ProcedureStep.COMMAND


def test_monitors_that_are_paused_or_do_not_probe_there_are_not_awaited() -> None:
    paused = Update().put("pauses", "monitor.http", Pause(target="monitor/http", for_s=600))
    for update in (paused, Update({"servers": ["n1"]})):
        assert update.after(11).step is ProcedureStep.COMMAND


@pytest.mark.parametrize("db", [{}, {"failback": "auto", "servers": ["n2", "n1"]}])
def test_a_fault_takes_the_groups_back_for_good(db: dict[str, Any]) -> None:
    update = Update(**db).probed("faulty")
    update.assert_back()
    assert ("the failback to n2 waits" in repr(update.tables["verdicts"])) == bool(db)


def test_so_does_a_monitor_without_a_result() -> None:
    Update().assert_back(901)


@pytest.mark.parametrize(
    "failover", [{}, {"mode": "manual"}, {"maxFailures": 1, "retry": "manual"}]
)
def test_a_group_that_fails_returns_whatever_its_failover_policy(failover: dict[str, Any]) -> None:
    update = Update(failover=failover)
    del update.group_status["n2", "db"]
    update.release("n2", "db", 2, "failed: it broke").assert_back()


def test_an_operator_has_the_last_word() -> None:
    update = Update().lacks("n1", group="db").probed("faulty")
    assert update.after(1).retreat
    update.operation(OperationKind.MOVE, "group/db", to="n3").play()
    update.readiness.clear()
    update.after(1)
    assert update.online == {"app": "n3", "db": "n3"}
