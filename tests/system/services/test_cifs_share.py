"""`cifs-share` with Samba, as smbclient sees it."""

import asyncio
import os
import signal

import pytest

from reconciler.binding import BoundDriver
from reconciler.ports.driver import ResourceError
from tests.support.resources.places import permit
from tests.support.services.bed import HERE, THERE, Bed, lacks, needs, resource, sample, until

pytestmark = needs("smbd", "smbclient")
USER = "daemon%pass word"


def shares(bed: Bed, *others: str, **more: object) -> BoundDriver:
    own = {"name": "Our Büro", "path": f"{bed.directory}/a b", "owner": "daemon"}
    listed = [{**own, "validUsers": ["daemon"], "comment": "100 % [x]; #1"}]
    listed += [{"name": n, "path": f"{bed.directory}/{n}", "guests": True} for n in others]
    users = {"daemon": {"file": bed.file("password", "pass word\n")}}
    spec = {"listen": [HERE, "fd77:2::11"], "stateDirectory": f"{bed.directory}/state"}
    return bed.driver(resource("cifs", **{**spec, "shares": listed, "users": users, **more}))


def smb(bed: Bed, command: str, share: str = "Our Büro", user: str = USER, at: str = HERE) -> str:
    return bed.client("smbclient", f"//{at}/{share}", "-U", user, "-c", command)


async def test_it_serves_and_stops_while_a_client_has_a_file_open(bed: Bed) -> None:
    driver = shares(bed)
    assert await lacks(driver) == ""
    await driver.activate(permit())
    smb(bed, f"put {bed.file('letter', 'dear')} letter", at="fd77:2::11")
    assert (bed.directory / "a b/letter").read_text() == "dear"
    assert "LOGON_FAILURE" in smb(bed, "ls", user="daemon%wrong")
    assert "100 % [x]; #1" in bed.client("smbclient", "-L", HERE, "-U", USER)
    assert (await sample(driver, "cifs")).healthy
    bed.start(bed.there, "smbclient", f"//{HERE}/Our Büro", "-U", USER, "-c", "put - open")
    await until((bed.directory / "a b/open").exists)
    await driver.deactivate(1)
    assert "CONNECTION_REFUSED" in smb(bed, "ls")
    assert "smbd" not in bed.here.run("ss", "-tanp")


async def test_shares_and_users_change_without_a_restart(bed: Bed) -> None:
    await shares(bed, "old").activate(permit())
    pid = (await bed.host.runners.observe("one")).pid
    await shares(bed, "new", users={}, settings={"deadtime": "5"}).activate(permit())
    assert "BAD_NETWORK_NAME" in smb(bed, "ls", "old", "%")
    assert "ACCESS_DENIED" in smb(bed, "ls")
    for settings, reason in (
        ({"hosts alow": "x"}, "hosts alow"),
        ({"read only": "maybe"}, "maybe"),
    ):
        with pytest.raises(ResourceError, match=f"Samba refuses.*{reason}"):
            await shares(bed, settings=settings).activate(permit())
    assert "blocks available" in smb(bed, "ls", "new", "%")
    assert (await bed.host.runners.observe("one")).pid == pid


async def test_registry_shares_are_part_of_its_state(bed: Bed) -> None:
    driver = shares(bed)
    await driver.activate(permit(1))
    file = bed.directory / "run-daemons/one/smb.conf"
    bed.here.run("net", "-s", str(file), "conf", "addshare", "extra", f"{bed.directory}/a b")
    file.write_text("[glo")
    assert "changed by hand" in (await driver.observe()).reason
    await driver.activate(permit(2))
    assert "blocks available" in smb(bed, "ls", "extra")


async def test_a_lost_folder_and_an_smbd_that_hangs_or_dies(bed: Bed) -> None:
    driver = shares(bed, stopTimeout="8s")
    await driver.activate(permit())
    os.kill((await bed.host.runners.observe("one")).pid, signal.SIGSTOP)
    assert (await sample(driver, "cifs", timeout="1s")).healthy is False
    await driver.deactivate(1)
    await driver.activate(permit())
    (bed.directory / "a b").rmdir()
    assert "folder is gone" in (await sample(driver, "cifs")).reason
    os.kill(int((await driver.observe()).details["pid"]), signal.SIGKILL)
    await driver.changed()
    assert (await driver.observe()).reason == "smbd was ended by SIGKILL"


async def test_a_start_that_cannot_work_says_why(bed: Bed) -> None:
    (bed.directory / "broken/private/secrets.tdb").mkdir(parents=True)
    for more, reason in (
        ({"listen": [THERE]}, "not an address of n1"),
        ({"stateDirectory": f"{bed.directory}/broken"}, "smbd exited with code 1"),
        (
            {"users": {"nosuchuser": {"file": f"{bed.directory}/password"}}},
            "no Samba account could be created",
        ),
        ({"users": {"daemon": {"file": f"{bed.directory}/none"}}}, "cannot read the secret"),
    ):
        driver = shares(bed, **more)
        with pytest.raises(ResourceError, match=reason):
            await driver.activate(permit())
        await driver.deactivate(1)
    async with await asyncio.start_server(lambda _, writer: writer.close(), "0.0.0.0", 445):
        assert f"port {HERE}:445" in await lacks(shares(bed))
        with pytest.raises(ResourceError, match="the system's smbd"):
            await shares(bed).activate(permit())
