"""DRBD is found on Debian's kernel, loaded or not."""

from tests.support.guests.guest import TREE, Guest
from tests.support.guests.marks import guest_test

pytestmark = guest_test

LOOKS = """\
import asyncio, ctypes, os, subprocess
from reconciler.adapters.linux.drbd_presence import drbd_version
from reconciler.probe.inventory import check

def look(when, script=":"):
    subprocess.run(["sh", "-ec", script], check=True)
    print(when, asyncio.run(drbd_version())[:3] or "none", os.path.exists("/proc/drbd"))

print("lacks", check([("kernel-module", "drbd", "", "/", False)], (), {})["lacks"])
look("installed")
look("forbidden", "mkdir /run/modprobe.d; echo install drbd /bin/false >/run/modprobe.d/no.conf")
look("loaded", "rm /run/modprobe.d/no.conf; modprobe drbd")
ctypes.CDLL(None).unshare(0x40000000)  # CLONE_NEWNET
look("container")
"""


def test_drbd_is_found_without_loading_it(alone: Guest) -> None:
    said = alone.run("env", f"PYTHONPATH={TREE}", str(TREE / ".venv/bin/python"), "-c", LOOKS)
    assert said.splitlines() == [
        "lacks []",
        "installed 8.4 False",
        "forbidden none False",
        "loaded 8.4 True",
        "container none True",
    ]
