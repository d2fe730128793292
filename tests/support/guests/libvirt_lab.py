"""Sets up libvirt on the servers of a lab with systemd, with the tiny guest as domain `mail`."""

import shutil
from pathlib import Path

from clusterctl.lab import inside, plan
from tests.support.guests.guest import why_not
from tests.support.lab.lab_under_test import missing

DOMAIN = """\
<domain type="qemu" xmlns:qemu="http://libvirt.org/schemas/domain/qemu/1.0">
  <name>mail</name>
  <uuid>5c1f1f0e-6a53-4a0b-9d55-0e8f3a1b7701</uuid>
  <memory unit="MiB">128</memory>
  <os>
    <type arch="x86_64" machine="pc">hvm</type>
    <kernel>/srv/vm/kernel</kernel>
    <initrd>/srv/vm/initramfs</initrd>
    <cmdline>console=ttyS0 quiet panic=-1 cryptomgr.notests agent</cmdline>
  </os>
  <features><acpi/></features>
  <devices>
    <disk type="network">
      <driver name="qemu" type="raw" cache="none"/>
      <source protocol="nbd"><host name="STORAGE"/></source>
      <target dev="vda" bus="virtio"/>
    </disk>
    <serial type="file"><source path="/var/log/mail.console" append="on"/></serial>
    <channel type="unix"><target type="virtio" name="org.qemu.guest_agent.0"/></channel>
    <controller type="usb" model="none"/>
    <memballoon model="none"/>
  </devices>
  <qemu:commandline><qemu:arg value="-trace"/><qemu:arg value="runstate_set"/></qemu:commandline>
</domain>
"""

# A container has no security module and no devices of its own to give to a QEMU.
SET_UP = """
cat >/etc/libvirt/qemu.conf <<END
user = "root"
group = "root"
security_driver = "none"
remember_owner = 0
dynamic_ownership = 0
namespaces = []
cgroup_controllers = []
END
cat >/etc/libvirt/libvirtd.conf <<END
host_uuid_source = "machine-id"
auth_unix_rw = "none"
END
mkdir -p /etc/pki/CA /etc/pki/libvirt/private /etc/pki/qemu
cd /srv/vm
NAME=$(hostname)
new="openssl req -x509 -days 2 -noenc -newkey rsa:2048"
test -e ca.crt || $new -subj /CN=libvirt -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign
$new -subj /CN=$NAME -keyout $NAME.key -out $NAME.crt -CA ca.crt -CAkey ca.key \
  -addext basicConstraints=CA:FALSE -addext keyUsage=digitalSignature,keyEncipherment \
  -addext "subjectAltName=DNS:$NAME$(printf ,IP:%s $(hostname -I))"
cd /etc/pki
ln -s /srv/vm/ca.crt CA/cacert.pem
ln -s /srv/vm/ca.crt qemu/ca-cert.pem
for end in server client; do
  ln -s /srv/vm/$NAME.crt libvirt/${end}cert.pem
  ln -s /srv/vm/$NAME.key libvirt/private/${end}key.pem
  ln -s /srv/vm/$NAME.crt qemu/$end-cert.pem
  ln -s /srv/vm/$NAME.key qemu/$end-key.pem
done
rm -f /usr/bin/qemu-system-i386  # libvirt would start it to ask what it can do
systemctl enable --now libvirtd.socket libvirtd-tls.socket virtlogd.socket
virsh define /srv/vm/mail.xml
"""


def why_no_libvirt() -> str:
    """Return why no lab with libvirt can be made here, or nothing."""
    for program in ("libvirtd", "virsh", "qemu-nbd", "qemu-system-x86_64"):
        if not shutil.which(program, path="/usr/sbin:/usr/bin"):
            return f"{program} is not installed: make test-long does it"
    return missing(systemd=True) or why_not()


def set_up(directory: Path, *servers: str) -> None:
    """Define the domain on these servers of the lab in `directory`. See `tiny.put_into_lab`."""
    lab = plan.load(directory)
    storage = lab.node("client").addresses["public"]
    (directory / "shared/vm/mail.xml").write_text(DOMAIN.replace("STORAGE", storage))
    # libvirt migrates nothing whose disk is on a local file system. This disk has no lock.
    serve = f"qemu-nbd --fork --persistent --shared=9 -f raw -b {storage} /srv/vm/disk"
    for node, script in (("client", serve), *((server, SET_UP) for server in servers)):
        done = inside.run_on(lab, lab.node(node), ["sh", "-ec", script], timeout_s=120)
        assert done.returncode == 0, done.stderr
