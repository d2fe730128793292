"""Rebuilds this server's initramfs images, which hold copies of files in /etc.

Debian's `update-initramfs` builds them. An image that is newer than a file has its current content.
"""

import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure

PROGRAM = "update-initramfs"
TIMEOUT_S = 600.0  # each kernel's takes up to a minute on a slow disk


def outdated(root: Path, names: Iterable[str], *, gone: bool = False) -> list[str]:
    """Return the initramfs images that are older than one of the given files.

    If `gone` is true, a file was deleted, and all images are returned.

    Names are relative to `root` and begin with a slash.
    """
    files = [root / name for name in names]
    newest = max((path.stat().st_mtime for path in files if path.exists()), default=0.0)
    newest = float("inf") if gone else newest
    found = []
    for image in sorted((root / "boot").glob("initrd.img-*")):
        kernel = image.with_name(image.name.replace("initrd.img", "vmlinuz", 1))
        if kernel.exists() and image.stat().st_mtime < newest:
            found.append(f"/{image.relative_to(root)}")
    return found


def update() -> None:
    """Rebuild all images. Raises `Failure`."""
    again = f"{PROGRAM} -u -k all"
    if shutil.which(PROGRAM) is None:
        text = (
            "the initramfs still has the old udev and LVM files, and would activate the disks at "
            "boot"
        )
        raise Failure(text, ExitCode.FAILED, "rebuild it, for example with dracut -f")
    try:
        done = subprocess.run(
            [PROGRAM, "-u", "-k", "all"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise Failure(f"{again} took longer than {TIMEOUT_S:g} s", ExitCode.FAILED, again) from None
    if done.returncode:
        raise Failure(f"{again}: {done.stderr.strip()[-500:]}", ExitCode.FAILED, again)
