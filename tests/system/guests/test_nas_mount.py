"""`nas-mount` with the NFS and CIFS clients of Debian's kernel. The guest serves them, too."""

import json
from collections.abc import Iterator

import pytest

from tests.support.guests.guest import Guest
from tests.support.guests.marks import guest_test
from tests.support.services.bed import needs
from tests.system.guests.driving import Driving, Refused, Store

pytestmark = [*guest_test, *needs("smbd")]

SERVERS = """
modprobe -a nfsd nfsv4 cifs nls_utf8 cmac gcm ccm sha512_generic
mkdir -p /tmp/export /var/lib/nfs/v4recovery; chmod 777 /tmp/export; touch /var/lib/nfs/etab
ip address add 10.77.9.9 dev lo
echo 'hosts: files' >/etc/nsswitch.conf; echo '127.0.0.1 localhost n1' >/etc/hosts
mount -t nfsd nfsd /proc/fs/nfsd
exportfs -i -o rw,fsid=0,no_root_squash,no_subtree_check '*:/tmp/export'
rpc.mountd -N 2 -N 3; rpc.nfsd -N 3 -G 10 -L 10 2
printf '[global]\\n[data]\\npath=/tmp/export\\nread only=no\\n' >/etc/samba/smb.conf
printf 'se,cret\\nse,cret\\n' | smbpasswd -s -a daemon
mkdir -p /run/samba; smbd -D </dev/null >/dev/null 2>&1
echo se,cret >/run/right; echo mistaken >/run/wrong
"""
KINDS = {
    "nfs": {"source": "10.77.9.9:/", "options": "vers=4.2"},
    "cifs": {"source": "//10.77.9.9/data", "user": "daemon", "password": {"file": "/run/right"}},
}


@pytest.fixture(scope="module")
def driving(alone: Guest) -> Iterator[Driving]:
    alone.shell(SERVERS, timeout_s=300)
    driving = Driving(alone, Store())
    yield driving
    driving.close()


def _document(kind: str, **spec: object) -> str:
    head = {"apiVersion": "clusterctl/v1", "kind": kind, "metadata": {"name": "nas"}}
    return json.dumps({**head, "spec": spec})


def _open(driving: Driving, kind: str, **more: object) -> None:
    spec = {"mountPoint": f"/tmp/{kind}", "startTimeout": "120s", **KINDS[kind], **more}
    driving.open(_document("Resource", group="web", type="nas", fileSystem=kind, **spec))


def _is_healthy(driving: Driving) -> bool:
    monitor = _document("Monitor", type="nas", target="resource/nas", timeout="6s")
    return driving.do("sample", spec=monitor)["healthy"]


@pytest.mark.parametrize("kind", KINDS)
def test_what_was_written_is_on_the_server_after_the_stop(driving: Driving, kind: str) -> None:
    _open(driving, kind)
    driving.activate("nas", 1)
    assert _is_healthy(driving)
    driving.guest.shell(f"echo {kind} >/tmp/{kind}/{kind}; ! grep -rs se,cret /run/clusterctl")
    driving.deactivate("nas", 1)
    assert driving.guest.shell(f"ls /tmp/{kind}; cat /tmp/export/{kind}").split() == [kind]
    assert driving.told("mount_detached") == []


@pytest.mark.parametrize("kind", KINDS)
def test_hidden_copies_go_and_a_separate_mount_is_reported(driving: Driving, kind: str) -> None:
    guest, at = driving.guest, f"/tmp/{kind}"
    _open(driving, kind, exclusive=True, stopTimeout="120s")
    driving.activate("nas", 1)
    options = "vers=4.2" if kind == "nfs" else "username=daemon"
    guest.shell(
        f"mkdir {at}2; PASSWD=se,cret mount -t {kind} -o {options} {KINDS[kind]['source']} {at}2"
    )
    hidden = f"exec 3>{at}/late-{kind}; echo {kind} >&3; mount -t tmpfs cover {at}"
    for name, flags, script in (("writer", "-m", hidden), ("admin", "-mr", f"cd {at}2")):
        command = f"{script}; echo $$ >/run/{kind}-{name}; exec sleep 999"
        guest.shell(f"setsid unshare {flags} sh -ec '{command}' </dev/null >/dev/null 2>&1 &")
    guest.until("both", lambda g: len(g.shell(f"cat /run/{kind}-* 2>/dev/null || :").split()) == 2)
    driving.deactivate("nas", 1)
    assert guest.shell(f"cat /tmp/export/late-{kind}").split() == [kind]
    assert f" {at} " not in guest.shell("cat /proc/[0-9]*/mounts 2>/dev/null || :")
    assert f" {at}2 " in guest.shell(f"cat /proc/$(cat /run/{kind}-admin)/mounts")
    assert f"{at}2" in str(driving.told("stray_found"))
    guest.shell(f"kill $(cat /run/{kind}-admin); umount {at}2")


def test_a_mount_that_is_refused_says_why(driving: Driving) -> None:
    for kind, more, reason in (
        ("cifs", {"password": {"file": "/run/wrong"}}, "Permission denied"),
        ("nfs", {"source": "10.77.9.9:/nothing"}, "No such file"),
        ("nfs", {"options": "port=2050"}, "accepts no connection on port 2050"),
        ("nfs", {"mountPoint": "/tmp"}, "somebody else has mounted"),
        ("nfs", {"mountPoint": "/var/run/nas"}, "specify /run/nas"),
    ):
        _open(driving, kind, **more)
        with pytest.raises(Refused, match=reason):
            driving.activate("nas", 2)
        assert driving.state("nas") == "inactive"


@pytest.mark.parametrize("kind", KINDS)
def test_a_server_that_is_gone_fails_only_an_exclusive_stop(driving: Driving, kind: str) -> None:
    guest = driving.guest
    _open(driving, kind, exclusive=True, stopTimeout="15s")
    driving.activate("nas", 3)
    unflushed = f"exec 3>/tmp/{kind}/open-{kind}; exec perl -e 'syswrite STDOUT, 1; sleep 999' >&3"
    guest.shell(f'setsid sh -c "{unflushed}" </dev/null >/dev/null 2>&1 &')
    guest.until(
        "a writer", lambda g: "nanosleep" in g.shell("cat /proc/$(pgrep -nx perl)/wchan || :")
    )
    guest.shell("ip address del 10.77.9.9/32 dev lo")
    try:
        assert not _is_healthy(driving)
        with pytest.raises(Refused, match="cannot be unmounted"):
            driving.deactivate("nas", 3)
        _open(driving, kind, stopTimeout="40s")
        driving.deactivate("nas", 3)
        assert driving.state("nas") == "inactive"
        assert f"/tmp/{kind}" not in guest.run("cat", "/proc/mounts")
    finally:
        guest.shell("ip address add 10.77.9.9 dev lo")
