"""Three servers of a lab that boot systemd, and on which a test installs the product as an
administrator does, along a page of docs/."""

import re
import shutil
import subprocess
import warnings
from collections.abc import Callable
from pathlib import Path

import pytest

from clusterctl.lab import down, inside, plan, power, up
from tests.support.lab.lab_under_test import eventually as wait_until
from tests.support.lab.lab_under_test import missing as missing_lab

PACKAGES = Path(__file__).parents[3] / ".tools/packages"
NAMES = ("n1", "n2", "n3")
BMC_PASSWORD = "only-for-tests"
COMMAND_TIMEOUT_S = 170.0


def missing(*programs: str) -> str:
    """Return why such servers cannot be made here, or nothing; `programs` are needed besides."""
    if reason := missing_lab(systemd=True):
        return reason
    for program in ("dpkg-deb", *programs):
        if shutil.which(program) is None:
            return f"{program} is not installed"
    return ""


def eventually(condition: Callable[[], bool], what: str, timeout_s: float = 60.0) -> None:
    """Wait until it holds; fail with `what` after `timeout_s`."""
    wait_until(condition, what, timeout_s)


def download(package: str) -> Path:
    """Return a Debian package as a file, fetched once. Skip the test when there is no network."""
    PACKAGES.mkdir(parents=True, exist_ok=True)
    found = sorted(PACKAGES.glob(f"{package}_*.deb"))
    if not found:
        done = subprocess.run(
            ["apt-get", "download", "-q", package],
            cwd=PACKAGES,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
        if done.returncode:
            pytest.skip(f"{package} can not be downloaded: {done.stderr.strip()[-200:]}")
        found = sorted(PACKAGES.glob(f"{package}_*.deb"))
    return found[-1]


class InstalledServers:
    """n1, n2 and n3 in a lab in `directory`. `files` is the root file system that each begins with.

    Pages say 10.77.1.1x for private addresses, and 10.77.1.10x for BMCs. Commands and files are
    translated to what the lab has, since another lab may have those.
    """

    def __init__(self, directory: Path, files: Path = Path("/")) -> None:
        self.command_timeout_s = COMMAND_TIMEOUT_S
        self.lab = up.make_plan(directory, "installed", 3, systemd=True, image=str(files))

    def start(self) -> None:
        """Switch all servers on; return when they have booted."""
        for name in NAMES:
            secret = self.lab.password_file(name)
            secret.parent.mkdir(exist_ok=True, mode=0o700)
            secret.write_text(BMC_PASSWORD)
        with warnings.catch_warnings():
            # the lab's outermost process is meant to go on when nobody holds it
            warnings.simplefilter("ignore", ResourceWarning)
            up.bring_up(self.lab, print)

    def stop(self) -> None:
        """End everything and remove every trace."""
        down.take_down(self.lab, up.INDEX_DIRECTORY)

    def translated(self, text: str) -> str:
        """Return a page's text with the addresses of this lab."""
        text = re.sub(r"\b10\.77\.1\.10(\d)\b", lambda bmc: self._bmc(bmc[1]), text)
        return text.replace("10.77.1.", self.lab.cidr("private").removesuffix("0/24"))

    def _bmc(self, number: str) -> str:
        return self.lab.server(f"n{number}").bmc_address

    def outside(self, *argv: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        """Run a program on the client."""
        return self._call(plan.CLIENT, argv, "", check=check)

    def run(
        self, name: str, *argv: str, text: str = "", check: bool = True
    ) -> subprocess.CompletedProcess[str]:
        """Run a program on a server, as a login of root would."""
        return self._call(name, [self.translated(word) for word in argv], text, check=check)

    def crash(self, name: str) -> None:
        """End a server at once; its BMC still says that it is on."""
        inside.press(self.lab, [self.lab.server(name)], "crash")

    def init(self, name: str) -> int:
        """Return the pid of a server's systemd as this machine numbers it; 0 if it is not there."""
        state = power.read(self.lab.node_directory(name))
        return state.init if state.running else 0

    def put(self, name: str, path: str, content: bytes | str, mode: int = 0o600) -> None:
        """Write a file of a running server."""
        target = Path(f"/proc/{self.init(name)}/root{path}")
        data = self.translated(content).encode() if isinstance(content, str) else content
        target.write_bytes(data)
        target.chmod(mode)

    def tell_journals(self) -> None:
        """Print what each server has to say; pytest shows it when the test fails."""
        for name in filter(self.init, NAMES):
            done = self.run(name, "journalctl", "-n", "150", "--no-pager", check=False)
            print(f"---- {name}\n{done.stdout}{done.stderr}")

    def _call(
        self, name: str, argv: list[str] | tuple[str, ...], text: str, *, check: bool
    ) -> subprocess.CompletedProcess[str]:
        node = self.lab.node(name)
        try:
            done = inside.run_on(self.lab, node, argv, stdin=text, timeout_s=self.command_timeout_s)
        except plan.LabError as error:  # it is down, as while it reboots
            done = subprocess.CompletedProcess(list(argv), 255, "", str(error))
        if check:
            assert done.returncode == 0, f"{name} {argv}: {done.stderr}{done.stdout}"
        return done
