"""Generates a group with a QEMU virtual machine whose image is on a mirrored or shared disk."""

import click

from clusterctl.recipes._disk import Disk, with_disk
from clusterctl.recipes._recipe import Basics, Piece, Recipe, Step, recipe


@recipe(needs_address=False)
@with_disk
@click.option(
    "--memory",
    default="2GiB",
    show_default=True,
    metavar="SIZE",
    help="Memory size of the virtual machine.",
)
@click.option(
    "--image",
    required=True,
    metavar="PATH",
    help="qcow2 image, which is copied to the disk when the virtual machine first starts.",
)
def command(basics: Basics, disk: Disk, memory: str, image: str) -> Recipe:
    """Print a group with a virtual machine and its disk.

    \b
    clusterctl create vm mail --image /root/mail.qcow2 --server n1 --server n2
    """
    mount, first = f"/srv/{basics.name}", basics.named("image")
    own = f"{mount}/system.qcow2"
    copy = {
        "group": basics.name,
        "type": "script",
        "dependsOn": [basics.named("disk")],
        "env": {"FROM": image, "TO": own},
        "start": {"text": _FIRST_START},
        "startTimeout": "30m",
    }
    machine = {
        "group": basics.name,
        "type": "virtual-machine",
        "dependsOn": [basics.named("disk"), first],
        "memory": memory,
        "disks": [{"image": own, "format": "qcow2"}],
    }
    network = 'For a network, add `arguments: [-nic, "bridge,br=br0,mac=52:54:00:12:34:56"]`.'
    return Recipe(
        f"Group {basics.name}: a virtual machine, on one server at a time.",
        (Step(f"Put the image at {image}, and install QEMU:", ("apt-get install qemu-system",)),),
        (
            *basics.group_and_address(),
            disk.piece(basics, mount, "Holds the virtual machine's image."),
            Piece("Resource", first, copy, "Copies the VM image at the first start."),
            Piece("Resource", basics.named("machine"), machine, network),
        ),
    )


_FIRST_START = """\
#!/bin/sh
set -eu
if [ ! -e "$TO" ]; then
    # Under another name until it is whole: the server may lose its power right here.
    cp -- "$FROM" "$TO.clusterctl-init"
    sync "$TO.clusterctl-init"
    mv "$TO.clusterctl-init" "$TO"
    sync --file-system "$TO"
fi
"""
