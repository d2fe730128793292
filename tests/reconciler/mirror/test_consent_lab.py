"""An administrator consents to make a file system, or to overwrite a disk, only later.

This runs on a real mirrored disk of a lab.
"""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.support.mirror.mirror_lab_setup import SPECS, WAIT_S
from tests.support.mirror.operator_lab_setup import is_in, lab, mirror, online, row, rows
from tests.support.mirror.pair import run, usable

__all__ = ["lab"]

pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]
CONSENT = "  formatConsent: first-build\n"
BLANK = (
    "data is blank, and formatConsent is not set to create a file system; "
    "next: add formatConsent: WORD to "
    "resource/data and apply"
)


# overrides the time-out of all lab tests
@pytest.mark.timeout(600)
def test_a_forgotten_consent_is_given_later(lab: LabUnderTest, tmp_path: Path) -> None:
    specs = tmp_path / "mirror.yaml"
    specs.write_text(SPECS.replace(CONSENT, ""))
    warned = clusterctl("apply", "-f", str(specs)).stderr
    assert (
        "this disk was never used and has no formatConsent, so its first start will fail" in warned
    )

    eventually(lambda: BLANK in clusterctl("status").stdout, "the reason is shown", WAIT_S)
    assert "e2fsck" not in clusterctl("events").stdout

    specs.write_text(SPECS)
    assert "formatConsent" not in clusterctl("apply", "-f", str(specs)).stderr
    # Failed starts alternate between the servers, so the consent may reach either of them.
    owner = online("n1", "n2")
    other = "n2" if owner == "n1" else "n1"
    row(lab, owner, "first")
    is_in("in-sync")
    clusterctl("move", "group/db", "--to", other)
    online(other)
    assert rows(lab, other) == {"first"}
    assert clusterctl("events").stdout.count("mirror_formatted") == 1


RAW_AT = (101 << 20) + 7


@pytest.fixture
def devices(tmp_path: Path) -> Iterator[list[str]]:
    """One device with raw data far from any signature, and one with a file system."""
    raw, used, files = tmp_path / "raw", tmp_path / "used", tmp_path / "files"
    with raw.open("wb") as file:
        file.truncate(128 << 20)
        file.seek(RAW_AT)
        file.write(b"raw")
    files.mkdir()
    (files / "old").write_text("old")
    run("mkfs.ext4", "-q", "-d", str(files), str(used), "128M")
    with ExitStack() as stack:
        found = []
        for image in (raw, used):
            found.append(run("losetup", "-f", "--show", str(image)).strip())
            stack.callback(run, "losetup", "-d", found[-1])
        yield found


def test_devices_with_data_are_mirrored_with_consent_and_keep_their_lineage(
    devices: list[str], lab: LabUnderTest, tmp_path: Path
) -> None:
    for server, device in zip(("n1", "n2"), devices, strict=True):
        lab.output(server, "ln", "-s", device, "/var/lib/clusterctl/disk")  # a lab has no udev
    specs, disks = tmp_path / "mirror.yaml", "device: /var/lib/clusterctl/disk"
    text = SPECS.replace("file: /var/lib/clusterctl/data.img", disks).replace("64MiB", "128MiB")
    specs.write_text(text)
    clusterctl("apply", "-f", str(specs))
    online("n2")
    discard = "clusterctl mirror discard data --server n1"
    eventually(lambda: mirror().get("next") == discard, "the raw data is found", WAIT_S)
    assert f"data at byte {RAW_AT}" in clusterctl("mirror", "status", "data", check=False).stdout
    assert Path(devices[0]).read_bytes().strip(b"\0") == b"raw"

    clusterctl(*discard.split()[1:])
    is_in("in-sync")
    row(lab, "n2", "new")
    lab.lab("crash", "n2")
    online("n1")
    assert rows(lab, "n1") == {"old", "new"}
    is_in("in-sync")  # without another discard, so n2 has recognised its device after the boot
    assert "both sides are identical" in clusterctl("mirror", "verify", "data").stdout
