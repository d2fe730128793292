"""Linux's NFS client, in a guest, writes to the export of `examples/09-nfs` while owners die."""

import hashlib
import random
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from clusterctl.lab import inside
from tests.support.guests.guest import Guest, why_not
from tests.support.guests.marks import guest_test
from tests.support.lab.groups import apply, until, until_on, until_well
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, missing

MISSING = missing() or why_not() or ("" if shutil.which("ganesha.nfsd") else "needs nfs-ganesha")
pytestmark = [*guest_test, pytest.mark.skipif(bool(MISSING), reason=MISSING)]

MIB = 1 << 20
SIZE = 1024 * MIB
COPY = "/srv/docs/export/copy"
MOUNT = """
ip address add 10.77.2.50/24 dev eth1
ip link set eth1 up
modprobe nfsv4
mkdir -p /tmp/docs /tmp/home
mount -t nfs4 10.77.2.120:/docs /tmp/docs
mount -t nfs4 10.77.2.123:/home /tmp/home
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    """Run two exports on one server."""
    directory = tmp_path_factory.mktemp("nfs") / "d"
    with LabUnderTest.running(directory, shown=(("status",), ("events",))) as made:
        clusterctl("apply", "examples/09-nfs")
        where = ("--address", "10.77.2.123/24", "--server", "n1", "--server", "n2")
        apply(made, clusterctl("create", "nfs", "home", *where, "--size", "64MiB").stdout)
        until_on(docs="n1", home="n1")
        yield made


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Make a file in which no two blocks are equal."""
    path, noise = tmp_path_factory.mktemp("client") / "original", random.Random(1)
    pool = noise.randbytes(2 * MIB)
    with path.open("wb") as file:
        file.writelines(pool[shift : shift + MIB] for shift in range(SIZE // MIB))
    yield path
    path.unlink()


@pytest.fixture(scope="module")
def client(lab: LabUnderTest, original: Path) -> Iterator[Guest]:
    cable = "tuntap add guest mode tap\nlink set guest master public up\n"
    inside.run_in_lab(lab.plan, ["ip", "-batch", "-"], cable)
    card = ["-netdev", "tap,id=lab,ifname=guest,script=no,downscript=no"]
    card += ["-device", "virtio-net-pci,netdev=lab,romfile="]
    within = inside.argv_in_lab(lab.plan, [])
    with Guest(original.parent, 1, [original], card, within) as guest:
        guest.wait().shell(MOUNT)
        yield guest


def test_a_gigabyte_arrives_whole_although_its_server_dies(
    lab: LabUnderTest, client: Guest, original: Path
) -> None:
    def copied() -> int:
        return int(lab.run("n1", "stat", "-c%s", COPY)[1] or 0)

    until_well()
    with ThreadPoolExecutor() as beside:
        copy = "dd if=/dev/vda iflag=direct of=/tmp/docs/copy bs=4M conv=fsync"
        copying = beside.submit(client.shell, copy, 600)
        until(lambda: copied() > SIZE // 4 or copying.done(), "a quarter is copied")
        assert not copying.done(), copying.result()
        lab.lab("crash", "n1")
        print(copying.result())
    until_on(docs="n2", home="n2")
    with original.open("rb") as file:
        wanted = hashlib.file_digest(file, "sha256").hexdigest()
    plan = lab.plan
    found = inside.run_on(plan, plan.node("n2"), ["sha256sum", COPY], timeout_s=300)
    assert found.stdout.split()[0] == wanted


def test_an_export_moves_alone_and_its_client_keeps_its_lock(
    lab: LabUnderTest, client: Guest
) -> None:
    """Linux refuses a write to a file whose lock it could not get back."""
    until_well()
    writer = """
        exec 3>/tmp/home/notes; flock 3; echo one | dd conv=fsync >&3
        touch /tmp/locked; read word </tmp/go; echo two | dd conv=fsync >&3
    """
    client.run("mkfifo", "/tmp/go")
    with ThreadPoolExecutor() as beside:
        writing = beside.submit(client.shell, writer, 300)
        until(lambda: not client.attempt("test", "-e", "/tmp/locked").code, "it has the lock")
        clusterctl("move", "home", "--timeout", "120s")
        client.shell("echo >/tmp/go")
        writing.result()
    assert client.shell("dd if=/tmp/home/notes iflag=direct status=none") == "one\ntwo\n"
