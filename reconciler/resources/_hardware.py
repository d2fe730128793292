"""The hardware fields of a virtual machine, and their translation to QEMU arguments."""

from typing import Annotated, Literal

from pydantic import Field

from reconciler.decide.records.readiness import LackCode
from reconciler.plugin import ResourceType
from reconciler.ports.inventory import Need
from reconciler.ports.virtual_machines import AGENT, CONTROL, EVENTS, HEARTBEAT
from reconciler.resources._disk_fields import AbsolutePath
from specs.declaration import resource_field
from specs.document import Model
from specs.program import Argument
from specs.resource import Use
from specs.scalars import ByteSize

HEARTBEAT_BYTES = 4096

PRESS_EVERY_S = 5.0
"""Interval at which the virtual power button is pressed again during a shutdown.

A guest that is still booting does not notice the first press.
"""

GRACE_SHARE = 0.8
"""Fraction of `stopTimeout` in which the guest may shut down. The rest is for ending QEMU."""

NO_KVM = "this server has no usable KVM"

END_SHARE = 0.1
"""Fraction of `stopTimeout` in which QEMU may flush its caches before it is killed."""


def image_need(path: str) -> Need:
    """Return the prerequisite for a disk image at this path."""
    return Need(LackCode.DEVICE if path.startswith("/dev/") else LackCode.FILE, path)


class Disk(Model):
    """A disk of a virtual machine."""

    image: AbsolutePath = resource_field(
        "File or block device with the data. It may be on a disk that another resource "
        "of the group mounts.",
        example="/srv/data/mail.qcow2",
    )
    format: Literal["raw", "qcow2"] = resource_field(
        "Format of the image.", default="raw", example="qcow2"
    )
    cache: Literal["none", "writeback", "writethrough"] = resource_field(
        "Whether the host's page cache is used for the image. Only `none` is safe for an image "
        "that several servers can access.",
        default="none",
    )
    read_only: bool = resource_field("Whether the disk is read-only for the guest.", default=False)

    def arguments(self, number: int) -> list[str]:
        """Return QEMU's arguments for this disk."""
        drive = {
            "id": f"disk{number}",
            "if": "none",
            "file": self.image.replace(",", ",,"),
            "format": self.format,
            "cache": self.cache,
            "read-only": "on" if self.read_only else "off",
            "file.locking": "on",
        }
        given = ",".join(f"{key}={value}" for key, value in drive.items())
        return ["-drive", given, "-device", f"virtio-blk-pci,drive=disk{number}"]


class Hardware(ResourceType):
    """The virtual hardware of a machine."""

    memory: Annotated[ByteSize, Field(ge=1 << 20)] | None = resource_field(
        "Memory of the guest.",
        default=None,
        example="2GiB",
        default_text="required without `domain`",
    )
    cpus: Annotated[int, Field(ge=1, le=1024)] = resource_field(
        "Number of virtual CPUs.", default=1, example=2
    )
    cpu: Annotated[str, Field(pattern=r"^[A-Za-z0-9][-A-Za-z0-9_.,+=]*$")] = resource_field(
        "CPU model, as QEMU names it. `max` enables all features that this server offers.",
        default="max",
    )
    machine: Annotated[str, Field(pattern=r"^[a-z0-9][-A-Za-z0-9_.,=]*$")] = resource_field(
        "Machine type, as QEMU names it.", default="q35", example="pc-q35-7.2"
    )
    disks: tuple[Disk, ...] = resource_field(
        "Disks of the guest, in order: /dev/vda, /dev/vdb ...",
        default=(),
        example=[{"image": "/srv/data/mail.qcow2", "format": "qcow2"}],
    )
    arguments: Annotated[tuple[Argument, ...], Field(max_length=1024)] = resource_field(
        "Additional QEMU arguments, for example for a network card.",
        default=(),
        example=["-nic", "bridge,br=br0,model=virtio-net-pci"],
    )
    accelerator: Literal["auto", "kvm", "tcg"] = resource_field(
        "QEMU accelerator. auto: KVM where available, otherwise TCG. kvm: the machine does not "
        "start on a server without KVM.",
        default="auto",
    )
    program: Argument = resource_field("The QEMU executable.", default="qemu-system-x86_64")
    user: Annotated[str, Field(min_length=1)] | None = resource_field(
        "User, by name or number, that QEMU runs as. This user must own the images.",
        default=None,
        example="vms",
        default_text="the agent's user",
    )

    @property
    def one_writer(self) -> bool:
        return any(not disk.read_only for disk in self.disks)

    def given_parts(self) -> list[str]:
        """Return the fields of the hardware that differ from their defaults."""
        return [
            name
            for name, info in Hardware.model_fields.items()
            if name not in ResourceType.model_fields and getattr(self, name) != info.default
        ]

    def uses(self) -> tuple[Use, ...]:
        return tuple(
            Use("disks", disk.image, shared=True, below=(number, "image"))
            for number, disk in enumerate(self.disks)
            if not disk.read_only
        )

    def command_line(self, name: str, accelerator: str) -> tuple[str, ...]:
        """Return QEMU's command line.

        Socket paths are relative, because their length is limited.
        """
        words = [self.program, "-name", name, "-nodefaults", "-no-user-config"]
        words += ["-display", "none", "-machine", self.machine, "-accel", accelerator]
        words += ["-cpu", self.cpu, "-smp", str(self.cpus), "-m", f"{(self.memory or 0) // 1024}k"]
        for socket in (CONTROL, EVENTS):
            words += ["-chardev", f"socket,id={socket},path={socket},server=on,wait=off"]
            words += ["-mon", f"chardev={socket},mode=control"]
        words += ["-chardev", "stdio,id=console,signal=off", "-serial", "chardev:console"]
        words += ["-chardev", f"ringbuf,id={HEARTBEAT},size={HEARTBEAT_BYTES}"]
        words += ["-serial", f"chardev:{HEARTBEAT}"]
        words += ["-device", "virtio-serial-pci"]
        words += ["-chardev", f"socket,id={AGENT},path={AGENT},server=on,wait=off"]
        words += ["-device", f"virtserialport,chardev={AGENT},name=org.qemu.guest_agent.0"]
        for number, disk in enumerate(self.disks):
            words += disk.arguments(number)
        return (*words, *self.arguments)
