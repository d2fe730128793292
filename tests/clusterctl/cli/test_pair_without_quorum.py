"""`status`, `why` and `fence` on a server of a pair whose store has no quorum."""

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import pytest

from clusterctl.actions import local_fence
from clusterctl.cli.commands import status
from reconciler.adapters.linux.pair_files import LinuxPairFiles
from reconciler.config import AgentConfig, dump_config
from reconciler.decide.pair.files import (
    Condition,
    Fork,
    Reply,
    Report,
    Request,
    RequestKind,
    report_until,
)
from reconciler.ports.store import Denied, Indeterminate, NoLeader, Unavailable
from tests.support.cli.fixtures import FakeCluster, SteadyClock

CONFIRM = ("fence", "confirm", "n2", "--yes-i-mean", "n2")
FENCE = ("fence", "n2", "--yes-i-mean", "n2")
RECOVER = "next: clusterctl store recover --lost n2 --accept-data-loss\n"
PLAN = "n1=http://memory:2,n2=http://other:2,_spare=https://127.0.0.1:2382"


class Survivor:
    """The files of n1. `agent` is called whenever the command waits for a reply."""

    def __init__(self, cluster: FakeCluster) -> None:
        self.cluster, self.run = cluster, cluster.run
        self.files = LinuxPairFiles(cluster.directory / "state", cluster.directory / "run")
        self.requests: list[Request] = []
        self.agent: Callable[[Request], None] = lambda _: None
        self.configure()
        cluster.store_errors.append(NoLeader("no leader"))

        async def sleep(clock: SteadyClock, seconds: float) -> None:
            if (request := self.files.request()) is not None:
                self.requests.append(request)
                self.agent(request)
            await original(clock, 0.001)

        original = SteadyClock.sleep
        cluster.monkeypatch.setattr(SteadyClock, "sleep", sleep)

    def configure(self, name: str = "demo", *endpoints: str) -> None:
        config = AgentConfig(
            cluster=name,
            server="n1",
            endpoints=endpoints or ("http://memory:1", "http://other:1"),
            state_directory=self.cluster.directory / "state",
            run_directory=self.cluster.directory / "run",
        )
        self.cluster.file("host/etc/clusterctl/agent.yaml", dump_config(config))

    def publish(self, **changes: Any) -> None:
        report = Report(
            server="n1",
            peer="n2",
            peer_boot="boot-n2",
            condition=Condition.FENCE_FAILED,
            text="fencing n2 failed",
            next_command="clusterctl fence confirm n2",
            until=report_until(time.monotonic()),
        )
        self.files.publish(report.model_copy(update=changes))

    def replies(self, **fields: Any) -> None:
        self.agent = lambda request: self.publish(reply=Reply(id=request.id, **fields))

    def reboot(self) -> None:
        self.files.publish(None)
        self.cluster.file("state/spare/plan.json", json.dumps({"initial-cluster": PLAN}))


@pytest.fixture
def n1(cluster: FakeCluster) -> Survivor:
    survivor = Survivor(cluster)
    survivor.publish()
    return survivor


@pytest.mark.parametrize("error", [NoLeader("no leader"), Unavailable("no answer")])
@pytest.mark.parametrize("command", [("status",), ("status", "-w"), ("why", "group/web")])
def test_the_agents_report_is_shown(n1: Survivor, command: tuple[str], error: Exception) -> None:
    n1.cluster.store_errors[:] = [error]
    result = n1.run(*command)
    assert (result.code, result.out) == (3, "")
    assert result.err.splitlines() == [
        "the store has no quorum: fencing n2 failed",
        "next: clusterctl fence confirm n2",
    ]


def test_a_store_that_answers_the_agent_is_not_said_to_lack_a_quorum(n1: Survivor) -> None:
    n1.publish(store_answers=True, text="the store is full", next_command="clusterctl store repair")
    assert n1.run("status").err == "the store is full\nnext: clusterctl store repair\n"


def test_json_keeps_its_fields_and_the_check_is_critical(n1: Survivor) -> None:
    result, check = n1.run("status", "-o", "json"), n1.run("status", "--check")
    shown = json.loads(result.out)
    assert (result.code, shown["state"], shown["groups"]) == (3, "critical", [])
    assert shown["pair"]["condition"] == "fence-failed"
    assert json.loads(n1.run("why", "web", "-o", "json").out)["next"] == shown["pair"]["next"]
    assert (check.code, check.out.count("\n")) == (2, 1)
    assert check.out.startswith("CRITICAL - demo: the store has no quorum: fencing n2 failed")


def test_a_confirmation_reaches_the_agent_and_is_then_removed(n1: Survivor) -> None:
    n1.replies(ok=True, text="n2 is off")
    result = n1.run(*CONFIRM, "--reason", "unplugged", "-o", "json")
    shown, (request,) = json.loads(result.out), n1.requests
    assert (result.code, shown["phase"], shown["target"]) == (0, "done", "server/n2")
    assert (request.kind, request.peer_boot, request.why) == ("confirm", "boot-n2", "unplugged")
    assert request.until <= time.monotonic() + local_fence.VALID_S
    assert n1.files.request() is None


@pytest.mark.parametrize(("begun", "code", "word"), [(False, 5, "refused"), (True, 6, "failed")])
def test_a_refusal_and_a_failure_differ(n1: Survivor, begun: bool, code: int, word: str) -> None:
    n1.replies(ok=False, text="no", next_command="clusterctl status", begun=begun)
    result = n1.run(*FENCE, "--no-wait")
    assert (result.code, result.err) == (code, f"{word}: no\nnext: clusterctl status\n")
    assert [request.kind for request in n1.requests] == [RequestKind.FENCE]


def test_nothing_is_requested_without_the_right_name(n1: Survivor) -> None:
    assert n1.run("fence", "confirm", "n2").code == 5
    assert n1.run("fence", "confirm", "n7", "--yes-i-mean", "n7").code == 2
    assert n1.requests == []


def test_the_reply_to_an_earlier_request_is_not_taken(n1: Survivor) -> None:
    n1.publish(reply=Reply(id="earlier", ok=True, text="n2 is off"))
    result = n1.run(*CONFIRM, "--timeout", "0.05")
    assert (result.code, n1.files.request()) == (7, None)


def test_another_operators_request_is_left_alone(n1: Survivor) -> None:
    until = time.monotonic() + 600
    other = Request(id="1", kind=RequestKind.FENCE, server="n2", peer_boot="", until=until)
    n1.files.save_request(other)
    assert (n1.run(*CONFIRM).code, n1.files.request()) == (4, other)


@pytest.mark.parametrize("command", [("status",), CONFIRM])
def test_the_report_of_a_dead_agent_is_not_believed(n1: Survivor, command: tuple[str]) -> None:
    n1.publish(until=time.monotonic() - 1)
    result = n1.run(*command)
    assert (result.code, n1.requests) == (3, [])
    assert result.err.endswith("next: systemctl restart clusterctl-agent\n")


def test_waiting_ends_when_the_agent_dies(n1: Survivor) -> None:
    n1.agent = lambda _: n1.publish(until=time.monotonic() - 1)
    result = n1.run(*CONFIRM)
    assert (result.code, n1.files.request()) == (3, None)
    assert "the agent of n1 is not responding" in result.err


def test_waiting_ends_when_the_store_is_back(n1: Survivor) -> None:
    n1.cluster.monkeypatch.setattr(local_fence, "LAST_REPLY_S", 0.0)
    n1.agent = lambda _: n1.publish(has_store=True)
    result = n1.run(*CONFIRM)
    assert (result.code, n1.files.request()) == (4, None)
    assert "has a quorum again" in result.err


def test_a_server_that_booted_alone_waits_and_names_the_way_out(n1: Survivor) -> None:
    n1.reboot()
    status, confirm = n1.run("status"), n1.run(*CONFIRM)
    assert (status.code, confirm.code, n1.requests) == (3, 5, [])
    for result in (status, confirm):
        assert "so it waits; start n2" in result.err
        assert result.err.endswith(RECOVER)


def test_a_holder_that_booted_alone_is_not_told_to_give_up_data(n1: Survivor) -> None:
    n1.reboot()
    n1.cluster.file("state/pair/holder.json", '{"id": "a", "member": "b"}')
    assert n1.run("status").err.endswith("clusterctl-etcd clusterctl-spare\n")


def test_a_fork_is_shown_after_a_reboot(n1: Survivor) -> None:
    n1.reboot()
    n1.cluster.file("state/pair/fork.json", Fork(member="b", peer="n2", evidence="x").to_bytes())
    assert json.loads(n1.run("status", "-o", "json").out)["pair"]["state"] == "forked"


@pytest.mark.parametrize("command", [("status",), ("status", "--check"), ("why", "group/web")])
def test_a_fork_is_shown_although_the_store_answers(n1: Survivor, command: tuple[str]) -> None:
    n1.cluster.store_errors.clear()
    n1.publish(condition=Condition.FORKED, text="the pair has forked", has_store=True)
    n1.cluster.file("host/var/lib/clusterctl/pair/fork.json", "{}")
    result = n1.run(*command)
    assert result.code != 0
    assert "the pair has forked" in result.out + result.err


def test_the_folder_of_a_former_pair_is_ignored(n1: Survivor) -> None:
    n1.reboot()
    n1.configure("demo", "http://memory:1", "http://other:1", "http://third:1")
    assert "store recover" not in n1.run("status").err


@pytest.mark.parametrize("local", [("other",), ("demo", "http://elsewhere:1")])
def test_the_agent_of_another_cluster_is_never_asked(n1: Survivor, local: tuple[str]) -> None:
    n1.configure(*local)
    result = n1.run(*CONFIRM)
    assert (result.code, n1.requests, "n2" in result.err) == (3, [], False)


@pytest.mark.parametrize("error", [Denied("no"), Indeterminate("lost")])
def test_other_errors_of_the_store_do_not_lead_to_the_agent(n1: Survivor, error: Exception) -> None:
    n1.cluster.store_errors[:] = [error]
    assert (n1.run(*CONFIRM).code in (3, 8), n1.requests) == (True, [])


def test_another_machine_is_sent_to_the_survivor(n1: Survivor, tmp_path: Path) -> None:
    (tmp_path / "host/etc/clusterctl/agent.yaml").unlink()
    n1.cluster.store_errors[:] = [Unavailable("no answer")]
    result = n1.run(*CONFIRM, "--endpoints", "http://memory:1,http://other:1")
    assert (result.code, "as root on the surviving server" in result.err) == (3, True)


@pytest.mark.parametrize("has_store", [False, True])
def test_a_watch_that_has_lost_the_store_shows_the_report_once(
    n1: Survivor, monkeypatch: pytest.MonkeyPatch, has_store: bool
) -> None:
    async def silent(_: object) -> AsyncIterator[None]:
        for _ in range(20):
            n1.publish(has_store=has_store)
            await asyncio.sleep(0)
        return
        yield

    n1.cluster.store_errors.clear()
    monkeypatch.setattr(status, "follow", silent)
    monkeypatch.setattr(status, "LOCAL_REPORT_EVERY_S", 0)
    assert n1.run("status", "-w").err.count("next: clusterctl fence confirm n2") == (not has_store)
