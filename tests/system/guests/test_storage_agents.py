"""Resource agents that need Debian's kernel: a volume group on a shared disk, exported by NFS."""

from contextlib import closing

from tests.support.guests.guest import TREE
from tests.support.guests.marks import guest_test
from tests.support.lab.groups import ocf
from tests.system.guests.driving import Driving, Store
from tests.system.guests.fixtures import Pair
from tests.system.guests.iscsi import share

pytestmark = guest_test

AGENTS: dict[str, dict[str, object]] = {
    "LVM-activate": {"vgname": "data", "vg_access_mode": "system_id"},
    "Filesystem": {"device": "/dev/data/files", "directory": "/srv/files", "fstype": "ext4"},
    "nfsserver": {
        "nfs_init_script": "/etc/init.d/nfs-kernel-server",
        "nfs_shared_infodir": "/srv/files/state",
    },
    "exportfs": {
        "directory": "/srv/files",
        "clientspec": "10.77.0.0/24",
        "options": "rw,no_root_squash",
        "fsid": 0,
    },
}
SLOW = dict.fromkeys(("startTimeout", "stopTimeout", "monitorTimeout", "monitorInterval"), "200s")

# The packages of a guest are only unpacked, and it runs no udev.
PREPARE = """
cat >/etc/lvm/lvm.conf <<END
global { system_id_source = "uname" }
devices { filter = ["a|^/dev/sda$|", "r|.*|"] obtain_device_list_from_udev = 0 }
activation { udev_sync = 0 udev_rules = 0 }
END
printf '[nfsd]\\ngrace-time=10\\nlease-time=10\\n' >/etc/nfs.conf
echo 'hosts: files' >/etc/nsswitch.conf
printf '127.0.0.1 localhost\\n10.77.0.1 n1\\n10.77.0.2 n2\\n' >/etc/hosts
modprobe -a dm-mod nfsd nfsv4
echo '/tmp/none 127.0.0.1(ro,fsid=9)' >/etc/exports  # Debian's script starts no server without one
mkdir -p /tmp/none /srv/files /run/rpcbind /tmp/client
id _rpc || useradd --system _rpc
rpcbind
"""
MAKE = """
vgcreate data /dev/sda
lvcreate --name files --size 64M --zero n data
mkfs.ext4 -q /dev/data/files
vgchange --activate n data
"""


def serve(driving: Driving, epoch: int) -> None:
    driving.open("".join(ocf("nfs", agent, given, **SLOW) for agent, given in AGENTS.items()))
    for agent in AGENTS:
        driving.activate(agent.lower(), epoch)


def test_an_export_comes_back_with_its_data_after_a_power_loss(pair: Pair) -> None:
    share(pair)
    for guest in (pair.one, pair.two):
        guest.shell(PREPARE)
        # Read its files once: without KVM, a cold start of that process is taken for a hang.
        guest.run(f"{TREE}/.venv/bin/python", "-c", "import reconciler.probe.service")
    pair.one.shell(MAKE)

    def as_client(address: str, command: str) -> str:
        return pair.two.shell(f"mount -t nfs4 {address}:/ /tmp/client;{command};umount /tmp/client")

    with closing(Driving(pair.one, Store())) as first:
        serve(first, 1)
        as_client(pair.one.address, "echo kept >/tmp/client/word")
    pair.one.power_off()
    with closing(Driving(pair.two, Store())) as second:
        serve(second, 2)
        assert as_client(pair.two.address, "cat /tmp/client/word") == "kept\n"
        assert pair.two.run("vgs", "--noheadings", "-o", "systemid").split() == ["n2"]
        for agent in reversed(AGENTS):
            second.deactivate(agent.lower(), 2)
    assert pair.two.run("dmsetup", "ls") == "No devices found\n"
    # The kernel's idle threads stay: Debian's SysV script only sends them a signal.
    assert pair.two.run("exportfs") == ""
