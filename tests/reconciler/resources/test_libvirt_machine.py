"""What the cluster does with a domain of libvirt in each state, and what it never does."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from reconciler.binding import BoundDriver, LeftoverDriver
from reconciler.decide.local.circumstances import Circumstances
from reconciler.decide.local.elsewhere import Elsewhere
from reconciler.ports.domains import Definition, DomainState
from reconciler.ports.driver import Permit, PermitExpired, ResourceError, ResourceState
from reconciler.resources import _libvirt_machine
from specs.errors import SpecErrors
from tests.support.resources.memory_domains import MemoryDomains
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, permit
from tests.support.resources.virtual_machine_setup import machine

DOMAIN = {"domain": "mail", "memory": None}


@pytest.fixture
async def driver() -> AsyncIterator[BoundDriver]:
    found = driver_of(machine(**DOMAIN, migration={}), MemoryHost())
    yield found
    await found.close()


@pytest.fixture
def libvirt(driver: BoundDriver) -> MemoryDomains:
    return driver.place.host.virtual_machines.domains


def given(driver: BoundDriver, strays: tuple[str, ...] = (), **now: object) -> None:
    """Put the driver into a cluster that has run the machine before."""
    driver.place = replace(
        driver.place,
        circumstances=lambda: Circumstances(cluster="test", **now),
        elsewhere=lambda: Elsewhere(is_new=False, strays=strays),
    )


async def turns(count: int) -> None:
    for _ in range(count):
        await asyncio.sleep(0)


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"memory": None}, "needs `memory`, or `domain`"),
        ({"domain": "mail", "cpus": 2}, "leave out memory, cpus"),
        ({**DOMAIN, "domain": "../mail"}, "domain"),
        ({"migration": {"tunnel": True}}, "are for a `domain`"),
        ({**DOMAIN, "migration": {"uri": "qemu+tcp://{server}/system"}}, "encrypted"),
        ({**DOMAIN, "migration": {"uri": "qemu+ssh://n2/system"}}, "names the next server"),
    ],
)
def test_a_wrong_spec_is_refused(fields: dict[str, object], message: str) -> None:
    with pytest.raises(SpecErrors, match=message):
        machine(**fields)


def test_the_next_agent_reads_what_this_one_remembers() -> None:
    spec = machine(**DOMAIN, migration={"uri": "qemu+ssh://root@{server}.lan/system"}).spec
    assert type(spec).model_validate(spec.model_dump(mode="json", by_alias=True)) == spec


@pytest.mark.parametrize(
    ("state", "migrated", "done"),
    [
        (DomainState.OFF, False, ["create", "resume"]),
        (DomainState.MOVED, True, ["create", "resume"]),
        (DomainState.RUNNING, False, []),
        (DomainState.PAUSED, True, ["resume"]),
        (DomainState.PAUSED, False, ["end", "create", "resume"]),
    ],
)
async def test_only_memory_that_was_just_sent_is_resumed(
    driver: BoundDriver, libvirt: MemoryDomains, state: DomainState, migrated: bool, done: list[str]
) -> None:
    libvirt.set(state)
    given(driver, migrated=migrated)
    for _ in range(2):
        await driver.activate(permit(3))
    await driver.deactivate(2)
    assert libvirt.done == done
    await driver.deactivate(3)
    assert (libvirt.done, libvirt.claimed) == ([*done, "shut down"], {})


async def test_a_slow_start_runs_no_guest_after_its_permit(
    driver: BoundDriver, libvirt: MemoryDomains
) -> None:
    with pytest.raises(PermitExpired):
        await driver.activate(Permit(1, lambda: not libvirt.done))
    await driver.deactivate(1)
    assert libvirt.done == ["create", "end"]


@pytest.mark.parametrize("steps", range(7))
async def test_an_interrupted_start_is_stopped_without_its_spec(
    driver: BoundDriver, libvirt: MemoryDomains, steps: int
) -> None:
    start = asyncio.create_task(driver.activate(permit()))
    await turns(steps)
    start.cancel()
    await asyncio.wait([start])
    await LeftoverDriver(driver.place.host, "mail").deactivate(1)
    assert (libvirt.view.state, libvirt.claimed) == (DomainState.OFF, {})


@pytest.mark.parametrize(
    ("defined", "message"),
    [
        (None, "virsh define"),
        (Definition(autostart=True), "virsh autostart --disable mail"),
        (Definition(needs_kvm=True), "no usable KVM"),
    ],
)
async def test_what_refuses_a_start_is_known_before(
    driver: BoundDriver, libvirt: MemoryDomains, defined: Definition | None, message: str
) -> None:
    libvirt.defined = defined
    (lack,) = (await driver.spec.readiness(driver.place)).lacks
    assert message in lack.name
    with pytest.raises(ResourceError, match=message):
        await driver.activate(permit())
    assert libvirt.done == []


async def test_it_is_not_booted_while_another_server_reports_it(
    driver: BoundDriver, libvirt: MemoryDomains
) -> None:
    given(driver, strays=("n2",))
    with pytest.raises(ResourceError, match="clusterctl move mail --to n2"):
        await driver.activate(permit())
    libvirt.set(DomainState.RUNNING)
    assert (await driver.spec.readiness(driver.place)).runs


async def test_an_old_report_of_the_last_owner_holds_up_no_boot(
    driver: BoundDriver, libvirt: MemoryDomains
) -> None:
    given(driver, strays=("n2",), previous_owner="n2")
    await driver.activate(permit())
    assert libvirt.done == ["create", "resume"]


@pytest.mark.parametrize("state", [DomainState.MOVED, DomainState.UNDEFINED])
async def test_the_next_agent_does_not_boot_what_was_migrated_by_hand(
    driver: BoundDriver, libvirt: MemoryDomains, state: DomainState
) -> None:
    await driver.activate(permit())
    libvirt.set(state)
    await driver.activate(permit())
    assert (await driver.observe()).state is ResourceState.UNKNOWN
    assert libvirt.done == ["create", "resume"]


async def test_it_is_stopped_without_the_daemon(
    driver: BoundDriver, libvirt: MemoryDomains, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_libvirt_machine, "GRACE_SHARE", 0.0)
    await driver.activate(permit())
    libvirt.is_down = True
    assert (await driver.observe()).state is ResourceState.UNKNOWN
    await driver.deactivate(1)
    assert libvirt.done[-1] == "end"


async def test_it_is_sent_to_the_address_of_the_next_server(
    driver: BoundDriver, libvirt: MemoryDomains
) -> None:
    await driver.activate(permit(2))
    assert not await driver.migrate(1, "n2", print)
    assert await driver.migrate(2, "n2", print)
    assert libvirt.done[2:] == ["migrate qemu+tls://10.77.1.12/system 10.77.1.12:49152"]
    assert (await driver.observe()).state is ResourceState.INACTIVE


@pytest.mark.parametrize(
    ("state", "now", "settle_s", "is_ended"),
    [
        (DomainState.RUNNING, {"active_on": "n2"}, 0, True),
        (DomainState.RUNNING, {"active_on": "n2"}, 3600, False),
        (DomainState.RUNNING, {"owner": "n2"}, 0, False),
        (DomainState.BUSY, {"active_on": "n2"}, 0, False),
        (DomainState.PAUSED, {}, 0, True),
        (DomainState.PAUSED, {"receives": 2}, 0, False),
        (DomainState.PAUSED, {"owner": "n1"}, 0, False),
    ],
)
async def test_a_standby_ends_what_has_arrived_only_if_it_is_one_too_many(
    driver: BoundDriver,
    libvirt: MemoryDomains,
    monkeypatch: pytest.MonkeyPatch,
    state: DomainState,
    now: dict[str, object],
    settle_s: float,
    is_ended: bool,
) -> None:
    monkeypatch.setattr(_libvirt_machine, "SETTLE_S", settle_s)
    given(driver, **now)
    libvirt.set(state, arrived=True)
    following = asyncio.create_task(driver.spec.follow(driver.place))
    await turns(5)
    assert following.cancel()
    assert libvirt.done == (["end"] if is_ended else [])
