"""The mirror tests free their loop devices, also beside a lab."""

import os
import subprocess
from contextlib import ExitStack

import pytest

from tests.support.mirror.pair import reaped, run, usable


@pytest.mark.integration
@pytest.mark.skipif(usable() is not None, reason=usable() or "")
def test_a_copy_of_a_mount_in_another_namespace_does_not_keep_the_device(tmp_path):
    image, mount = tmp_path / "image", tmp_path / "mnt"
    mount.mkdir()
    image.touch()
    os.truncate(image, 8 << 20)
    run("mkfs.ext4", "-q", str(image))
    with ExitStack() as stack:
        with reaped(tmp_path):
            run("mount", "-o", "loop", str(image), str(mount))
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
            lab = stack.enter_context(subprocess.Popen(["unshare", "--mount", "cat"], **pipes))
            lab.stdin.write(b"x")
            assert lab.stdout.read(1) == b"x"
            run("umount", str(mount))
            assert run("losetup", "--associated", str(image))
        assert not run("losetup", "--associated", str(image))
