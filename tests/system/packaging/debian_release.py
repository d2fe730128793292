"""Debian 12 as a folder, with all that its upgrade to 13 needs: a test's servers have no network.

Made once into `.tools`, by debootstrap and this machine's own apt, from the mirror that apt uses.
"""

import shutil
import subprocess
from pathlib import Path

import pytest

FILES = Path(__file__).parents[3] / ".tools/debian-12"
OLD, NEW = "bookworm", "trixie"
PROGRAMS = "systemd,systemd-sysv,dbus,iproute2,procps,python3,adduser,etcd-server,etcd-client"
REPOSITORY = "srv/debian"
"""Indexes of Debian 13 only. Its packages lie where apt keeps what it has downloaded."""

SETTINGS = {
    "etc/hosts": "127.0.0.1 localhost\n",
    "etc/resolv.conf": "",
    "etc/apt/sources.list": f"deb file:/{REPOSITORY} {OLD} main\n",
    "etc/apt/apt.conf.d/90test": 'APT::Get::Assume-Yes "true";\nAcquire::Languages "none";\n',
    # nobody answers questions, and a power cut does not matter
    "etc/dpkg/dpkg.cfg.d/test": "force-confdef\nforce-confold\nforce-unsafe-io\n",
}
LIMIT_S = 480.0


def debian_12() -> Path:
    """Return the folder; the test is skipped when there is no network to make it from."""
    made = FILES / "made-by"
    wanted = repr((OLD, NEW, PROGRAMS, SETTINGS))
    if made.exists() and made.read_text() == wanted:
        return FILES
    shutil.rmtree(FILES, ignore_errors=True)
    FILES.mkdir(parents=True)
    mirror = _mirror()
    # scripts of packages may signal process 1: here that is none of this machine
    apart = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc")
    choice = ("--variant=minbase", f"--include={PROGRAMS}")
    _call(*apart, "debootstrap", *choice, OLD, str(FILES), mirror)
    for name, content in SETTINGS.items():
        (FILES / name).write_text(content)
    (FILES / "etc/systemd/system/etcd.service").symlink_to("/dev/null")
    _fetch_upgrade(mirror)
    made.write_text(wanted)
    return FILES


def _mirror() -> str:
    """Return where this machine's apt gets Debian from."""
    form = "$(ORIGIN) $(LABEL) $(COMPONENT) $(REPO_URI)"
    listed = _call("apt-get", "indextargets", "--format", form, "Created-By: Packages")
    for line in listed.splitlines():
        if line.startswith("Debian Debian main "):
            return line.split()[-1]
    pytest.skip("apt of this machine knows no mirror of Debian; next: apt-get update")


def _fetch_upgrade(mirror: str) -> None:
    """Download what `apt-get full-upgrade` will ask for, and the index that it asks first."""
    source = FILES / "root/new.list"
    source.write_text(f"deb {mirror} {NEW} main\n")
    options = {
        "Dir": FILES,
        "Dir::State::status": FILES / "var/lib/dpkg/status",
        "Dir::Etc::sourcelist": source,
        "Dir::Etc::sourceparts": "/dev/null",
    }
    apt = ["apt-get", "-q", *(f"-o{name}={value}" for name, value in options.items())]
    _call(*apt, "update")
    _call(*apt, "full-upgrade", "--yes", "--download-only")
    (index,) = _call(*apt, "indextargets", "--format", "$(URI)", "Created-By: Packages").split()
    (release,) = (FILES / "var/lib/apt/lists").glob("*_InRelease")
    place = FILES / REPOSITORY / "dists" / NEW
    packages = place / f"{index.partition(f'/dists/{NEW}/')[2]}.xz"
    packages.parent.mkdir(parents=True)
    shutil.copy(release, place / "InRelease")
    _call("/usr/lib/apt/apt-helper", "download-file", f"{index}.xz", str(packages))


def _call(*argv: str) -> str:
    done = subprocess.run(
        argv,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=LIMIT_S,
        check=False,
    )
    if done.returncode:
        pytest.skip(f"{' '.join(argv[:2])}: {(done.stderr or done.stdout).strip()[-300:]}")
    return done.stdout
