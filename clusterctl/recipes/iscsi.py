"""Generates a group that exports a disk to other machines over iSCSI, using tgt."""

from clusterctl.recipes._disk import Disk, with_disk
from clusterctl.recipes._recipe import Basics, Piece, Recipe, Step, recipe

_FIRST_START = """\
#!/bin/sh
# Makes the disk that is served: a file as large as the file system has room.
set -eu
if ! grep -qs 'backing-store MOUNT/lun1' /etc/tgt/conf.d/*.conf; then
    echo "name MOUNT/lun1 as a backing-store in /etc/tgt/conf.d/NAME.conf on this server" >&2
    exit 1
fi
cd MOUNT
if [ ! -e lun1 ]; then
    new=lun1.clusterctl-init
    truncate -s "$(df --output=avail --block-size=1M . | tail -n 1 | tr -d ' ')M" $new
    mv $new lun1
    sync
fi
"""


@recipe()
@with_disk
def command(basics: Basics, disk: Disk) -> Recipe:
    """Print a group with an iSCSI target, its disk and its address.

    \b
    clusterctl create iscsi san --address 10.0.0.9/24 --server n1 --server n2
    """
    mount, first = f"/srv/{basics.name}", basics.named("init")
    script = _FIRST_START.replace("MOUNT", mount).replace("NAME", basics.name)
    config = basics.config(f"/etc/tgt/conf.d/{basics.name}.conf")
    return Recipe(
        f"Group {basics.name}: an iSCSI target at {basics.host}:3260, on one server at a time.",
        _steps(basics, mount),
        (
            basics.group(),
            basics.floating_ip(),
            disk.piece(basics, mount, "This disk holds the file that backs the iSCSI LUN."),
            config,
            Piece(
                "Resource",
                first,
                {
                    "group": basics.name,
                    "type": "script",
                    "dependsOn": [basics.named("disk"), config.name],
                    "start": {"text": script},
                },
                "Checks the settings, and creates the LUN's backing file at the first start.",
            ),
            basics.service(
                "tgt.service",
                "target",
                "The systemd service of the iSCSI target.",
                dependsOn=[basics.named("address"), basics.named("disk"), first],
            ),
            basics.client_probe(
                basics.named("target"),
                "Checks that the iSCSI target listens on the floating address.",
                type="tcp",
                addresses=[basics.host],
                port=3260,
            ),
        ),
    )


def _steps(basics: Basics, mount: str) -> tuple[Step, ...]:
    return (
        Step(
            "Install tgt. The cluster starts it, so disable it at boot:",
            ("apt-get install tgt", "systemctl disable --now tgt"),
        ),
        Step(
            f"Write the same /etc/tgt/conf.d/{basics.name}.conf on every server. Passwords belong "
            "here, too (incominguser), with mode 0600. With a write cache, a failover would lose "
            "writes that were acknowledged to clients:",
            (
                f"<target iqn.2026-01.org.example:{basics.name}>",
                f"    <backing-store {mount}/lun1>",
                "        write-cache off",
                "    </backing-store>",
                "</target>",
            ),
        ),
    )
