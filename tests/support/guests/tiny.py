"""A tiny Linux for tests of virtual machines: Debian's kernel, busybox, and `tiny-init`.

It boots in some five seconds without KVM, and writes `guest is up` to its console.
"""

import gzip
import os
import shutil
import subprocess
from pathlib import Path

from tests.support.guests.guest import TOOLS, TREE, blank_disk

INIT = TREE / "tests/support/guests/tiny-init"
MODULES = ("button", "evdev", "virtio_pci", "virtio_blk", "virtio_console")
LIBRARIES = ("/lib/x86_64-linux-gnu", "/usr/lib/x86_64-linux-gnu")


def make_qemu(directory: Path) -> Path:
    """Return a program that starts the unpacked QEMU with its own libraries and files."""
    path, root = directory / "qemu", TOOLS / "root/usr"
    path.write_text(
        "#!/bin/sh\n"
        f"export LD_LIBRARY_PATH={root}/lib/x86_64-linux-gnu\n"
        f"exec {root}/bin/qemu-system-x86_64 -L {root}/share/qemu -L {root}/share/seabios "
        '"$@"\n'
    )
    path.chmod(0o755)
    return path


def make_initramfs(directory: Path, *, agent: bool = False, init: Path = INIT) -> Path:
    """Return the initramfs, with the QEMU guest agent if a test needs it."""
    tree, root = directory / "tree", TOOLS / "root/usr"
    (tree / "bin").mkdir(parents=True)
    (tree / "modules").mkdir()
    shutil.copy(root / "bin/busybox", tree / "bin")
    shutil.copy(init, tree / "init")
    (tree / "init").chmod(0o755)
    names = [_copy_module(path, tree) for path in _modules()]
    (tree / "order").write_text("".join(f"/modules/{name}\n" for name in names))
    if agent:
        _add_agent(tree)
    target = directory / "initramfs"
    files = "\0".join(str(path.relative_to(tree)) for path in sorted(tree.rglob("*")))
    packed = subprocess.run(
        [root / "bin/cpio", "-o", "-0", "-H", "newc", "--quiet"],
        input=files.encode(),
        cwd=tree,
        capture_output=True,
        check=True,
    )
    target.write_bytes(gzip.compress(packed.stdout, 1))
    shutil.rmtree(tree)
    return target


def put_into_lab(lab: Path, *, agent: bool = False) -> None:
    """Put qemu, kernel, initramfs and disk where all servers of a lab see them: into /srv/vm."""
    directory = lab / "shared/vm"
    directory.mkdir()
    make_qemu(directory)
    make_initramfs(directory, agent=agent)
    shutil.copy(TOOLS / "kernel", directory)
    blank_disk(directory / "disk", 1 << 20)


def boots(lab: Path) -> int:
    """Return how often the guest of `put_into_lab` has booted."""
    return int((lab / "shared/vm/disk").read_bytes()[:16].strip(b"\0 ") or 0)


def _modules() -> list[Path]:
    """Return the files of all modules, each after those that it needs."""
    root = TOOLS / "root/usr"
    (release,) = (root / "lib/modules").iterdir()
    found: dict[Path, None] = {}
    for name in MODULES:
        command = [TOOLS / "modprobe", "-d", root, "-S", release.name, "-D", name]
        said = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        found.update(
            (Path(line.split()[1]), None) for line in said.splitlines() if "insmod" in line
        )
    return list(found)


def _copy_module(path: Path, tree: Path) -> str:
    shutil.copy(path, tree / "modules")
    return path.name


def _add_agent(tree: Path) -> None:
    """Copy the agent and its libraries, which may be this machine's or the unpacked ones."""
    root = TOOLS / "root/usr"
    program = root / "sbin/qemu-ga"
    shutil.copy(program, tree / "bin")
    environment = {"LD_LIBRARY_PATH": str(root / "lib/x86_64-linux-gnu"), "PATH": os.defpath}
    said = subprocess.run(
        ["ldd", program], env=environment, capture_output=True, text=True, check=True
    ).stdout
    (tree / "lib").mkdir()
    (tree / "lib64").mkdir()
    for line in said.splitlines():
        for word in line.split():
            if word.startswith("/"):
                folder = "lib64" if "ld-linux" in word else "lib"
                shutil.copy(word, tree / folder)
