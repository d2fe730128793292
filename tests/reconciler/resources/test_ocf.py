"""Resources of type `ocf` on a host in memory; `tests/system/integration/test_ocf.py` has real
agents."""

import asyncio
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from reconciler.binding import BoundDriver
from reconciler.decide.local.elsewhere import Elsewhere
from reconciler.loops import start_order
from reconciler.ports.driver import PermitExpired, ResourceError, ResourceState
from reconciler.ports.host import HostError
from reconciler.ports.probes import Sample
from reconciler.ports.resource_agents import AgentCall, Heard
from reconciler.ports.volumes import HiddenMount
from reconciler.resources._ocf_answers import heard_of
from reconciler.resources._ocf_validation import refuses
from reconciler.resources.ocf import Ocf
from reconciler.secret_source import SecretSource
from specs.errors import SpecErrors
from specs.loading.load import Source, load
from specs.rules.check import check
from tests.support.resources.memory_host import DUMMY, MemoryHost
from tests.support.resources.ocf_setup import TEXT
from tests.support.resources.places import REGISTRY, driver_of, permit, permit_for, resource_from


def spec_of(more: str = "") -> Ocf:
    spec = resource_from(TEXT + more).spec
    assert isinstance(spec, Ocf)
    return spec


@pytest.fixture
def host() -> MemoryHost:
    return MemoryHost()


@pytest.fixture
def driver(host: MemoryHost) -> BoundDriver:
    return driver_of(resource_from(TEXT), host)


def said(code: int | None, output: str = "") -> Sample:
    return Sample(code == 0, f"exit code {code}", output, code)


def problem_of(more: str) -> str:
    with pytest.raises(SpecErrors) as caught:
        spec_of(more)
    return str(caught.value)


def test_parameters_are_text_and_secrets_only_have_a_place() -> None:
    spec = spec_of("  parameters: {port: 80, tls: true, ip: 10.0.0.1, password: {file: /etc/p}}")
    password = spec.parameters.pop("password")
    assert spec.parameters == {"port": "80", "tls": "true", "ip": "10.0.0.1"}
    assert password == SecretSource(file=Path("/etc/p"))


def test_mistakes_are_told_at_their_line() -> None:
    assert "test.yaml:9:22" in problem_of("  parameters: {port: [80]}")
    assert "expected text, found a list" in problem_of("  parameters: {port: [80]}")
    assert "expected text, found a number" in problem_of("  parameters: {version: 1.10}")
    assert "give exactly one of" in problem_of("  parameters: {password: {}}")
    assert "unknown key, did you mean 'file'" in problem_of("  parameters: {key: {fil: /etc/p}}")
    text = TEXT.replace("heartbeat:Dummy", "Dummy")
    with pytest.raises(SpecErrors, match="'Dummy' is not PROVIDER:NAME, such as heartbeat:nfss"):
        resource_from(text)


def test_the_prefix_of_other_cluster_managers_is_understood() -> None:
    text = TEXT.replace("heartbeat:Dummy", "ocf:heartbeat:Dummy")
    assert resource_from(text).spec == spec_of()


def test_agents_start_in_the_order_of_what_they_do() -> None:
    names = ("IPaddr2", "mdraid", "LVM-activate", "Filesystem", "nfsserver", "exportfs", "apache")
    levels = [spec_of().model_copy(update={"agent": f"heartbeat:{name}"}).level for name in names]
    assert levels == sorted(set(levels))


async def test_time_outs_come_from_the_metadata_unless_the_spec_has_them(
    driver: BoundDriver, host: MemoryHost
) -> None:
    await driver.activate(permit())
    assert host.agents.calls[-1].timeout_s == 20.0
    longer = driver_of(resource_from(TEXT + "  startTimeout: 90s"), host)
    await driver.deactivate(1)
    await longer.activate(permit())
    assert host.agents.calls[-1].timeout_s == 90.0


async def test_without_the_agent_nothing_is_tried_again_here(
    driver: BoundDriver, host: MemoryHost
) -> None:
    host.agents.installed.clear()
    with pytest.raises(ResourceError, match="heartbeat:Dummy is not installed") as caught:
        await driver.activate(permit())
    assert not caught.value.retry
    assert host.traces() == ()


@pytest.mark.parametrize(("code", "retry"), [(1, True), (2, False), (5, False), (6, False)])
async def test_the_exit_code_of_a_start_tells_whether_to_try_again(
    driver: BoundDriver, host: MemoryHost, code: int, retry: bool
) -> None:
    host.runners.exit_codes["state"] = code
    with pytest.raises(ResourceError, match=f"exit code {code} ") as caught:
        await driver.activate(permit())
    assert caught.value.retry is retry
    assert caught.value.everywhere is (code == 6)


async def test_what_a_monitor_says_wakes_the_keeper(driver: BoundDriver, host: MemoryHost) -> None:
    await driver.activate(permit())
    await driver.observe()
    woken = asyncio.ensure_future(driver.changed())
    await asyncio.sleep(0.01)
    assert not woken.done()
    host.agents.note("state", Heard(1, runs=False, reason="gone"))
    await asyncio.wait_for(woken, 60)
    observed = await driver.observe()
    assert (observed.state, observed.reason) == (ResourceState.FAILED, "gone")


async def test_the_next_agent_of_the_cluster_adopts_it_and_asks_later(
    driver: BoundDriver, host: MemoryHost
) -> None:
    """All resources asked at once would keep a busy server from anything else."""
    await driver.activate(permit())
    await driver.close()
    host.agents.note("state", None)
    before = len(host.agents.calls)
    later = driver_of(resource_from(TEXT + "  monitorInterval: 1s"), host)
    await later.activate(permit())
    assert len(host.agents.calls) == before
    host.agents.answers["monitor"] = said(1, "ocf-exit-reason:no route\nmore\n")
    await later.observe()
    await asyncio.wait_for(later.changed(), 60)
    observed = await later.observe()
    assert observed.state is ResourceState.FAILED
    assert observed.reason == "monitor action: exit code 1 (error): no route"
    await later.close()


def test_one_monitor_that_takes_too_long_is_no_failure() -> None:
    late = Sample(False, "did not finish within 20 s")
    first = heard_of(late, 1, None)
    second = heard_of(late, 1, first)
    assert (first.runs, second.runs) == (True, False)
    assert heard_of(late, 2, first).runs  # the one before was about another start
    unknown = Sample(None, "not possible now")
    assert heard_of(unknown, 1, second) == second
    assert heard_of(unknown, 1, None).runs


async def test_a_failed_stop_is_told_with_its_reason(driver: BoundDriver, host: MemoryHost) -> None:
    await driver.activate(permit())
    host.agents.answers["stop"] = said(1, "ocf-exit-reason:still mounted\n")
    with pytest.raises(
        ResourceError, match=r"could not stop the resource: exit code 1 \(error\): still m"
    ):
        await driver.deactivate(1)
    assert (await driver.observe()).state is ResourceState.ACTIVE


async def test_a_stop_has_not_worked_as_long_as_the_monitor_finds_it(host: MemoryHost) -> None:
    driver = driver_of(resource_from(TEXT), host, stop_timeout=0.1)
    await driver.activate(permit())
    host.agents.answers["monitor"] = said(0)
    with pytest.raises(ResourceError, match=r"stop took longer than 0\.1 s"):
        await driver.deactivate(1)
    assert (await driver.observe()).state is ResourceState.ACTIVE


async def monitored(driver: BoundDriver, host: MemoryHost) -> AgentCall:
    """Return the call of the first monitor after a start."""
    await driver.activate(permit())
    host.agents.answers["monitor"] = said(1)
    await driver.observe()
    await asyncio.wait_for(driver.changed(), 60)
    await driver.close()
    return host.agents.calls[-1]


async def test_the_time_of_a_probe_is_told_from_a_monitor(host: MemoryHost) -> None:
    """Agents look at the interval to find out whether the resource may be absent."""
    driver = driver_of(resource_from(TEXT + "  monitorInterval: 1s"), host)
    call = await monitored(driver, host)
    assert (call.action, call.more["OCF_RESKEY_CRM_meta_interval"]) == ("monitor", "1000")
    host.agents.answers.clear()
    await driver.deactivate(1)
    assert host.agents.calls[-1].more["OCF_RESKEY_CRM_meta_interval"] == "0"


async def test_a_deeper_monitor_has_its_own_times(host: MemoryHost) -> None:
    text = TEXT + "  monitorDepth: 10\n  monitorInterval: 1s"
    call = await monitored(driver_of(resource_from(text), host), host)
    assert (call.timeout_s, call.more["OCF_CHECK_LEVEL"]) == (40.0, "10")


def test_only_a_proven_stop_is_enough_unless_the_spec_says_otherwise() -> None:
    assert spec_of().one_writer
    assert not spec_of("  writesSharedData: false").one_writer


async def test_a_missing_agent_and_refused_parameters_are_known_before_a_start(
    driver: BoundDriver, host: MemoryHost
) -> None:
    assert (await driver.spec.readiness(driver.place)).lacks == ()
    host.agents.answers["validate-all"] = said(5, "ocf-exit-reason:no program foo\n")
    (lack,) = (await driver.spec.readiness(driver.place)).lacks
    assert lack.code == "refused"
    assert lack.detail.endswith("is not installed on this server): no program foo")
    host.inventory.missing.add("heartbeat:Dummy")
    (lack,) = (await driver.spec.readiness(driver.place)).lacks
    assert lack.code == "agent"


async def test_parameters_are_not_judged_where_their_disk_is_not_mounted(host: MemoryHost) -> None:
    driver = driver_of(resource_from(TEXT + "  parameters: {state: /srv/data/x}"), host)
    host.agents.answers["validate-all"] = said(5)
    place = replace(driver.place, mount_points=("/srv/data",))
    assert (await driver.spec.readiness(place)).lacks == ()


@pytest.mark.parametrize(
    ("code", "output", "counts"),
    [
        (5, "We are not serving [10.0.0.1], hence", False),
        (5, "We are not serving [10.0.0.12], hence", True),
        (5, 'open() "/srv/data/log" failed', False),
        (5, 'open() "/srv/database" failed', True),
        (5, "bind() to [::2]:80 failed (99: Cannot assign requested address)", False),
    ],
)
async def test_what_the_group_brings_with_it_is_no_lack(
    driver: BoundDriver, host: MemoryHost, code: int, output: str, counts: bool
) -> None:
    host.agents.answers["validate-all"] = said(code, output)
    place = replace(driver.place, mount_points=("/srv/data",), group_addresses=("10.0.0.1",))
    assert bool((await driver.spec.readiness(place)).lacks) is counts
    assert (await spec_of("  checkParameters: false").readiness(place)).lacks == ()


@pytest.mark.parametrize("is_offered", [True, False])
def test_a_usage_error_counts_only_if_the_agent_offers_to_validate(is_offered: bool) -> None:
    assert refuses(said(2), is_offered=is_offered, mount_points=(), addresses=()) is is_offered


def test_a_file_system_has_its_mount_point_for_itself() -> None:
    text = TEXT.replace("Dummy", "Filesystem") + "  parameters: {directory: /srv}"
    (use,) = resource_from(text).spec.uses()
    assert (use.name, use.is_mount_point) == ("/srv", True)


@pytest.mark.parametrize(
    ("parameters", "reloaded"),
    [("{fake: new}", True), ("{}", True), ("{fake: new, state: /x}", False)],
)
async def test_only_parameters_that_the_agent_reloads_spare_a_restart(
    host: MemoryHost, parameters: str, reloaded: bool
) -> None:
    driver = driver_of(resource_from(TEXT + "  parameters: {fake: old}"), host)
    await driver.activate(permit())
    new = resource_from(TEXT + f"  parameters: {parameters}")
    assert await driver.adapt(new, permit()) is reloaded
    last = host.agents.calls[-1]
    assert (last.action == "reload-agent") is reloaded
    assert not reloaded or last.parameters == new.spec.parameters
    host.agents.answers["reload-agent"] = said(1)
    assert not await driver.adapt(new, permit())


async def test_nothing_is_reloaded_once_the_right_to_run_has_ended(host: MemoryHost) -> None:
    driver = driver_of(resource_from(TEXT + "  parameters: {fake: old}"), host)
    await driver.activate(permit())
    new = resource_from(TEXT + "  parameters: {fake: new}")
    with pytest.raises(PermitExpired):
        await driver.adapt(new, permit_for(1))  # it ends while the metadata are read
    assert "reload-agent" not in [call.action for call in host.agents.calls]


async def test_it_is_not_started_beside_one_that_runs_elsewhere(
    driver: BoundDriver, host: MemoryHost
) -> None:
    driver.place = replace(driver.place, elsewhere=lambda: Elsewhere(runs=("n2",)))
    with pytest.raises(ResourceError, match=r"already runs on n2.* clusterctl move web --to n2"):
        await driver.activate(permit())
    assert host.traces() == ()


async def test_the_first_start_waits_until_all_servers_have_looked(
    driver: BoundDriver, host: MemoryHost
) -> None:
    answers = iter([Elsewhere(silent=("n2", "n3")), Elsewhere(unknown=("n3",)), Elsewhere()])
    driver.place = replace(driver.place, elsewhere=lambda: next(answers))
    await driver.activate(permit())
    assert next(answers, None) is None


async def test_one_that_runs_here_unasked_is_seen_and_adopted(
    driver: BoundDriver, host: MemoryHost
) -> None:
    host.agents.running.add("state")
    assert (await driver.spec.readiness(driver.place)).runs
    await driver.activate(permit())
    assert not (await driver.spec.readiness(driver.place)).runs


async def test_what_was_refused_for_lack_of_something_is_stopped(
    driver: BoundDriver, host: MemoryHost
) -> None:
    """Otherwise, the program that is missing would also cost the server."""
    host.runners.exit_codes["state"] = 5
    with pytest.raises(ResourceError, match="exit code 5"):
        await driver.activate(permit())
    host.agents.running.clear()
    host.agents.answers["stop"] = said(5)
    await driver.deactivate(1)
    assert (await driver.observe()).state is ResourceState.INACTIVE


def test_an_address_that_another_resource_has_is_refused_at_the_parameter() -> None:
    floating = """
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: front}
spec: {group: web, type: floating-ip, address: 10.77.2.110/24}
---
"""
    twice = TEXT.replace("Dummy", "IPaddr2") + "  parameters: {ip: 10.77.2.110}\n"
    specs = load([Source("test.yaml", (floating + twice).encode())], REGISTRY)
    (found,) = (problem for problem in check(specs) if problem.code == "E0301")
    assert (found.path, found.line) == ("spec.parameters.ip", 15)
    assert found.message.startswith("10.77.2.110 is already used by resource 'front'")


async def test_what_was_started_by_hand_since_its_last_monitor_is_not_restarted(
    driver: BoundDriver, host: MemoryHost
) -> None:
    await driver.activate(permit())
    host.agents.note("state", heard_of(said(7), 1, None))
    assert (await driver.observe()).state is not ResourceState.ACTIVE
    started = host.runners.started
    await driver.activate(permit())
    assert (await driver.observe()).state is ResourceState.ACTIVE
    assert host.runners.started == started


def order_of(*agents: str, **changes: dict[str, object]) -> list[str]:
    base = resource_from(TEXT)
    specs = {n: {"agent": f"heartbeat:{n}", **changes.get(n, {})} for n in agents}
    group = {
        name: base.model_copy(update={"spec": base.spec.model_copy(update=spec)})
        for name, spec in specs.items()
    }
    return [name for (name,) in start_order.levels(group)]


def test_an_address_follows_the_exports_unless_they_need_it() -> None:
    nfs = ["LVM", "crypt", "vdo-vol", "Filesystem", "nfsserver", "exportfs", "IPaddr2", "apache"]
    assert order_of(*nfs) == nfs
    assert order_of(*nfs, LVM={"depends_on": ("IPaddr2",)})[0] == "IPaddr2"
    iscsi = ["iSCSITarget", "iSCSILogicalUnit", "IPaddr2"]
    assert order_of(*iscsi) == iscsi
    assert order_of(*iscsi, iSCSITarget={"parameters": {"portals": "192.0.2.1"}})[0] == "IPaddr2"


async def test_a_stop_gets_all_of_the_advised_timeout(
    driver: BoundDriver, host: MemoryHost
) -> None:
    await driver.activate(permit())
    await driver.deactivate(1)
    assert [call.timeout_s for call in host.agents.calls if call.action == "stop"] == [20.0]


@pytest.mark.parametrize("is_proven", [True, False])
async def test_a_stop_ends_an_instance_that_was_started_by_hand_unless_the_spec_is_new(
    driver: BoundDriver, host: MemoryHost, is_proven: bool
) -> None:
    host.agents.running.add("state")
    driver.place = replace(driver.place, elsewhere=lambda: Elsewhere(is_proven=is_proven))
    await driver.deactivate(1)
    assert ("state" not in host.agents.running) is is_proven


async def test_a_stray_file_system_is_stopped_only_once_its_device_is_free(
    host: MemoryHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    parameters = "  parameters: {device: /dev/sdb, directory: /srv}"
    resource = resource_from(TEXT.replace("Dummy", "Filesystem") + parameters)
    monkeypatch.setattr(host.agents, "run", AsyncMock(return_value=said(0)))
    monkeypatch.setattr(host.volumes, "release", AsyncMock(side_effect=HostError("still held")))
    with pytest.raises(HostError, match="still held"):
        await resource.spec.stop_stray(driver_of(resource, host).place, permit())


@pytest.mark.parametrize("by_hand", [True, False])
async def test_a_file_system_is_stopped_only_once_its_device_is_free(
    host: MemoryHost, monkeypatch: pytest.MonkeyPatch, by_hand: bool
) -> None:
    parameters = "  parameters: {device: /dev/sdb, directory: /srv}"
    resource = resource_from(TEXT.replace("Dummy", "Filesystem") + parameters)
    monkeypatch.setattr(host.agents, "metadata", AsyncMock(return_value=DUMMY))
    driver = driver_of(resource, host)
    driver.place = replace(driver.place, elsewhere=lambda: Elsewhere(is_proven=True))
    if by_hand:
        host.agents.running.add("state")
    else:
        await driver.activate(permit())
    monkeypatch.setattr(host.volumes, "release", AsyncMock(side_effect=HostError("still held")))
    with pytest.raises(ResourceError, match="still held"):
        await driver.deactivate(1)


async def test_a_copy_that_the_agent_cannot_see_is_a_stray(
    host: MemoryHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    parameters = "  parameters: {device: LABEL=db, directory: /srv}"
    resource = resource_from(TEXT.replace("Dummy", "Filesystem") + parameters)
    monkeypatch.setattr(host.agents, "run", AsyncMock(return_value=said(7)))
    for directory, certain in (("/srv", True), ("/data", False)):
        hidden = AsyncMock(return_value=(HiddenMount(12, directory),))
        monkeypatch.setattr(host.volumes, "hidden_mounts", hidden)
        stray = await resource.spec.find_stray(driver_of(resource, host).place)
        assert (stray.certain, stray.likely) == (certain, True)
        hidden.assert_awaited_with("/dev/disk/by-label/db")
