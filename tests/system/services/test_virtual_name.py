"""`virtual-name` with BIND, as dig sees it."""

import asyncio
import signal

import pytest

from reconciler.decide.local.circumstances import Circumstances
from reconciler.ports.driver import PermitExpired, ResourceError, ResourceState
from tests.support.resources.places import permit, permit_for
from tests.support.services.bed import HERE, THERE, Bed, lacks, needs, sample, told, until
from tests.support.services.daemons import SECRET, bind, dig, dns_name

pytestmark = needs("named", "dig", "nsupdate")
NAME = "shop.example.org"
STOP, MOVE = Circumstances(factor="GROUPSTOP"), Circumstances(factor="GROUPMOVE")


async def test_records_move_without_a_gap_and_go_at_a_stop(bed: Bed) -> None:
    await bind(bed)
    first = bed.driver(dns_name(bed, addresses=["10.77.2.100", "fd77::1"], reverse=True), MOVE)
    assert await lacks(first) == ""
    await first.activate(permit(1))
    assert (await sample(first, "virtual-name")).healthy
    await first.deactivate(1)
    assert dig(bed, NAME, "A", NAME, "AAAA") == ["10.77.2.100", "fd77::1"]
    assert dig(bed, "-x", "10.77.2.100") == dig(bed, "-x", "fd77::1") == [f"{NAME}."]

    second = bed.driver(dns_name(bed, secret=SECRET, network="private", reverse=True), STOP)
    await second.activate(permit(2))
    late = first.spec._wanted(first.place)
    await bed.host.names.withdraw(first.spec._servers, late, 1)
    assert dig(bed, NAME, "A", NAME, "AAAA", "-x", "10.77.2.100") == ["10.77.1.11"]
    await second.deactivate(2)
    assert dig(bed, NAME, "ANY", "-x", "10.77.1.11") == ['"hello"']


async def test_a_check_during_the_first_start_sees_no_stranger(bed: Bed) -> None:
    await bind(bed)
    driver = bed.driver(dns_name(bed))
    _, *found = await asyncio.gather(driver.activate(permit()), *(lacks(driver) for _ in range(8)))
    assert set(found) == {""}


async def test_what_is_refused_changes_nothing(bed: Bed) -> None:
    await bind(bed)
    await bed.driver(dns_name(bed, "other", name="x.wild.example.org")).activate(permit())
    serial = dig(bed, "example.org", "SOA")
    unknown = {"name": "nobody", "secret": {"file": f"{bed.directory}/dns.key"}}
    for more, reason in (
        ({"name": "taken.example.org"}, "records of another owner"),
        ({"name": "alias.example.org"}, "records of another owner"),
        ({"name": "x.wild.example.org"}, "records of another owner"),
        ({"addresses": ["10.77.2.9"], "reverse": True}, "arpa has DNS records of another owner"),
        ({"name": "shop.example.net"}, "has no zone"),
        ({"secret": "d3Jvbmc="}, "different secret for key cluster"),
        ({"secret": "d3Jvbmc!"}, "neither a base64"),
        ({"key": unknown}, "has no hmac-sha256 TSIG key nobody"),
        ({"network": "nowhere"}, "no address in network nowhere"),
        ({"network": "private", "port": 54}, "Connection refused"),
    ):
        driver = bed.driver(dns_name(bed, **more), STOP)
        assert reason in await lacks(driver)
        with pytest.raises(ResourceError, match=reason) as raised:
            await driver.activate(permit())
        assert "d3Jvbmc" not in str(raised.value)
        assert (await driver.observe()).state is ResourceState.INACTIVE
    with pytest.raises(ResourceError, match="does not let this key change"):
        await bed.driver(dns_name(bed, name="closed.example.org")).activate(permit())
    with pytest.raises(PermitExpired):
        await bed.driver(dns_name(bed)).activate(permit_for(2))
    assert dig(bed, "example.org", "SOA") == serial


@pytest.mark.parametrize("policy", ["correct", "report"])
async def test_a_record_that_is_changed_by_hand(bed: Bed, policy: str) -> None:
    await bind(bed)
    spec = dns_name(bed, checkEvery="1s", driftPolicy=policy, nameServers=[HERE, THERE])
    driver = bed.driver(spec)
    await driver.activate(permit())
    update = bed.file("update", f"server {THERE}\nadd {NAME} 5 A 10.77.2.7\nsend\n")
    bed.there.run("nsupdate", "-k", f"{bed.directory}/dns.key", update)
    await until(lambda: told(driver, "name_corrected") or told(driver, "name_not_updated"))
    assert ("10.77.2.7" in dig(bed, NAME)) == (policy == "report")
    assert (await sample(driver, "virtual-name")).healthy == (policy == "correct")


async def test_an_outage_of_the_dns_holds_up_neither_start_nor_stop(bed: Bed) -> None:
    driver = bed.driver(dns_name(bed, serverTimeout="1s"), STOP)
    await driver.activate(permit())
    assert "cannot be reached" in (await driver.observe()).reason
    server = await bind(bed)
    await until(lambda: told(driver, "name_corrected"))
    assert dig(bed, NAME) == ["10.77.2.100"]
    server.send_signal(signal.SIGSTOP)
    assert (await sample(driver, "virtual-name")).healthy is None
    await driver.deactivate(1)
    assert f"{NAME} stays" in told(driver, "name_not_updated")[-1]["reason"]


async def test_a_new_name_replaces_the_old_one_without_a_restart(bed: Bed) -> None:
    await bind(bed)
    old, new = bed.driver(dns_name(bed)), dns_name(bed, name="store.example.org")
    await old.activate(permit())
    assert await old.adapt(new, permit())
    await bed.driver(new).activate(permit())
    assert (dig(bed, NAME), dig(bed, "store.example.org")) == ([], ["10.77.2.100"])


async def test_a_previous_owner_does_not_take_the_name_back(bed: Bed) -> None:
    await bind(bed)
    old, new = (bed.driver(dns_name(bed, addresses=[a], checkEvery="1s")) for a in (HERE, THERE))
    await old.activate(permit(1))
    await bed.host.names.publish(new.spec._servers, new.spec._wanted(new.place), permit(2))
    await until(lambda: told(old, "name_corrected") or told(old, "name_not_updated"))
    assert dig(bed, NAME) == [THERE]


async def test_the_mark_of_another_resource_keeps_the_name_taken(bed: Bed) -> None:
    await bind(bed)
    update = bed.file("update", f'server {THERE}\nadd {NAME} 5 TXT "clusterctl a/b 1"\nsend\n')
    driver = bed.driver(dns_name(bed))
    bed.there.run("nsupdate", "-k", f"{bed.directory}/dns.key", update)
    with pytest.raises(ResourceError, match="another owner, with a TXT record"):
        await driver.activate(permit())
    assert dig(bed, NAME) == []
