"""An unsafe downgrade is refused. The real dpkg installs small packages below a folder; today's has
the real maintainer scripts. test_released_packages.py does the same with whole packages."""

import errno
import os
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from unittest.mock import patch

import pytest

from reconciler.adapters.linux import mirror_bindings
from reconciler.adapters.linux.local_state import FileLocalState
from reconciler.adapters.linux.pair_files import LinuxPairFiles
from reconciler.decide.snapshot import KnownStore
from tests.support.mirror.bindings_setup import plan, write_metadata
from tests.system.packaging.maintainer_scripts import script_below

pytestmark = pytest.mark.skipif(not shutil.which("dpkg-divert"), reason="needs dpkg")

OLD, NEW, NEXT = "0.1.0", "0.3.0~dev0", "0.3.1"
CONTROL = (
    "Package: clusterctl\nVersion: {}\nArchitecture: all\nMaintainer: none\nDescription: test\n"
)


@dataclass
class Machine:
    root: Path

    @property
    def state(self) -> Path:
        return self.root / "var/lib/clusterctl"

    @property
    def version(self) -> str:
        return (self.root / "opt/clusterctl/version").read_text()

    def dpkg(self, *words: str | Path) -> subprocess.CompletedProcess[str]:
        options = f"--root={self.root}", f"--log={self.root}/log"
        argv = ["dpkg", *options, "--force-script-chrootless,not-root,bad-path", *words]
        environment = os.environ | {"LC_ALL": "C"}
        return subprocess.run(
            argv, env=environment, capture_output=True, text=True, timeout=120, check=False
        )

    def install(self, version: str, python: str = "3.11") -> subprocess.CompletedProcess[str]:
        return self.dpkg("--install", self.package(version, python))

    def package(self, version: str, python: str = "3.11") -> str:
        stage = self.root.with_name(f"{version}-{python}")
        about = f"lib/python{python}/site-packages/clusterctl-{version}.dist-info/METADATA"
        files = {f"opt/clusterctl/{name}": version for name in ("version", about)}
        files["opt/clusterctl/pyvenv.cfg"] = ""
        files["DEBIAN/control"] = CONTROL.format(version)
        for script in ("postinst", "prerm", "postrm"):
            files[f"DEBIAN/{script}"] = (
                "#!/bin/sh\n" if version == OLD else script_below(self.root, script)
            )
        for name, text in files.items():
            (stage / name).parent.mkdir(parents=True, exist_ok=True)
            (stage / name).write_text(text)
            (stage / name).chmod(0o755)
        (stage / "DEBIAN").chmod(0o755)
        subprocess.run(["dpkg-deb", "--build", stage], capture_output=True, timeout=120, check=True)
        return f"{stage}.deb"

    def release(self, resources: dict[str, str]) -> None:
        files = FileLocalState(self.state, self.root / "run/clusterctl")
        files.remember_store(KnownStore("id", 1, 1, resources))


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    made = Machine(tmp_path / "root")
    for name in ("info", "updates"):
        (made.root / "var/lib/dpkg" / name).mkdir(parents=True)
    monkeypatch.setattr(mirror_bindings, "STATE_DIRECTORY", str(made.state / "mirrors"))
    assert made.install(NEW).returncode == 0
    made.release({})
    return made


def release_a_group(machine: Machine) -> None:
    machine.release({"web/ip": "n1"})


def hold_the_vote(machine: Machine) -> None:
    holder = LinuxPairFiles(machine.state, machine.root / "run/clusterctl").holder_path
    holder.parent.mkdir()
    holder.touch()


def make_a_mirror(machine: Machine) -> None:
    (machine.root / "one").touch()
    write_metadata(mirror_bindings.bind(plan(machine.root)).metadata, "a")


def rename_a_mirror(machine: Machine) -> None:
    make_a_mirror(machine)
    mirror_bindings.bind(plan(machine.root, "b"))


def replace_a_disk(machine: Machine) -> None:
    make_a_mirror(machine)
    mirror_bindings.bind(plan(machine.root, "a", "two"))


def mirror_existing_data(machine: Machine, engine: str = "own") -> None:
    (machine.root / "one").write_text("precious" * 512)
    mirror_bindings.bind(replace(plan(machine.root), engine=engine))


def mirror_it_with_drbd(machine: Machine) -> None:
    mirror_existing_data(machine, "drbd")


def release_with_a_full_disk(machine: Machine) -> None:
    full = OSError(errno.ENOSPC, "full")
    with patch("reconciler.adapters.linux.local_state._write_durably", side_effect=full):
        release_a_group(machine)


def become_a_witness(machine: Machine) -> None:
    (machine.root / "etc/clusterctl-witness/demo").mkdir(parents=True)


def join(machine: Machine, store_check: str) -> None:
    """Make it a server of a cluster, with a shell command in place of the store check."""
    for name in ("etc/clusterctl/agent.yaml", "opt/clusterctl/bin/python"):
        (machine.root / name).parent.mkdir(parents=True)
        (machine.root / name).touch(0o700)
    (machine.root / name).write_text(f"#!/bin/sh\n{store_check}\n")


def miss_a_release(machine: Machine) -> None:
    join(machine, "echo next: clusterctl adopt web; exit 3")


def protect_the_store(machine: Machine) -> None:
    join(machine, "echo the store is protected")


def lose_the_store(machine: Machine) -> None:
    join(machine, "exit 1")


@pytest.mark.parametrize(
    ("event", "advice"),
    [
        (miss_a_release, "clusterctl adopt web"),
        (lose_the_store, "could not be checked"),
        (release_a_group, "clusterctl adopt"),
        (release_with_a_full_disk, "clusterctl adopt"),
        (become_a_witness, "cannot run a witness"),
        (mirror_it_with_drbd, "a.no-downgrade"),
        (hold_the_vote, "cluster pair --off"),
        (rename_a_mirror, "b.no-downgrade"),
        (replace_a_disk, "a.no-downgrade"),
        (mirror_existing_data, "a.no-downgrade"),
    ],
)
def test_an_unsafe_downgrade_changes_nothing(
    machine: Machine, event: Callable[[Machine], None], advice: str
) -> None:
    event(machine)
    done = machine.install(OLD)
    assert (done.returncode, machine.version) == (1, NEW)
    assert advice in done.stderr
    assert "Status: install ok installed" in machine.dpkg("--status", "clusterctl").stdout


def test_the_first_release_is_refused_as_built_on_debian_13(machine: Machine) -> None:
    release_a_group(machine)
    assert (machine.install(OLD, python="3.13").returncode, machine.version) == (1, NEW)


def test_an_ordinary_mirror_allows_the_downgrade(machine: Machine) -> None:
    make_a_mirror(machine)
    (machine.root / "one").write_text("precious" * 512)
    mirror_bindings.bind(plan(machine.root))
    assert (machine.install(OLD).returncode, machine.version) == (0, OLD)


@pytest.mark.parametrize("release", [release_a_group, release_with_a_full_disk])
def test_an_adoption_allows_the_downgrade_again(
    machine: Machine, release: Callable[[Machine], None]
) -> None:
    release(machine)
    assert machine.install(OLD).returncode == 1
    machine.release({})
    assert (machine.install(OLD).returncode, machine.version) == (0, OLD)


def test_an_interrupted_upgrade_lifts_no_refusal(machine: Machine) -> None:
    release_a_group(machine)
    assert machine.dpkg("--unpack", machine.package(NEXT)).returncode == 0
    assert (machine.install(OLD).returncode, machine.version) == (1, NEXT)


def test_a_safe_removal_leaves_no_refusal(machine: Machine) -> None:
    assert machine.dpkg("--remove", "clusterctl").returncode == 0
    assert (machine.install(OLD).returncode, machine.version) == (0, OLD)


def test_later_versions_are_not_refused(machine: Machine) -> None:
    release_a_group(machine)
    assert machine.install(OLD).returncode == 1
    for version in (NEXT, NEW):
        done = machine.install(version)
        assert (done.returncode, machine.version, "refuse" in done.stderr) == (0, version, False)


def test_only_the_check_of_the_store_can_be_skipped(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CLUSTERCTL_SKIP_STORE_CHECK", "1")
    lose_the_store(machine)
    release_a_group(machine)
    assert (machine.install(OLD).returncode, machine.version) == (1, NEW)
    machine.release({})
    assert (machine.install(OLD).returncode, machine.version) == (0, OLD)


@pytest.mark.parametrize(
    "event",
    [release_a_group, release_with_a_full_disk, miss_a_release, lose_the_store, rename_a_mirror],
)
def test_the_refusal_outlasts_a_purge_and_a_reinstallation(
    machine: Machine, event: Callable[[Machine], None]
) -> None:
    event(machine)
    for step in ("--remove", "--purge"):
        assert machine.dpkg(step, "clusterctl").returncode == 0
        assert "clusterctl-refuses-this-downgrade" in machine.install(OLD).stderr
        assert not (machine.root / "opt/clusterctl/version").exists()
    assert machine.install(NEW).returncode == 0
    (marker,) = machine.state.rglob("*.no-downgrade")
    assert f"remove {marker}" in machine.install(OLD).stderr
    marker.unlink()
    assert (machine.install(OLD).returncode, machine.version) == (0, OLD)


@pytest.mark.parametrize("event", [miss_a_release, lose_the_store])
def test_a_removal_that_cannot_record_the_refusal_changes_nothing(
    machine: Machine, event: Callable[[Machine], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    event(machine)
    shutil.rmtree(machine.state)
    machine.state.touch()  # not even root can write below a file
    done = machine.dpkg("--purge", "clusterctl")
    assert (done.returncode, machine.version) == (1, NEW)
    assert f"cannot write {machine.state}/" in done.stderr
    assert (machine.install(OLD).returncode, machine.version) == (1, NEW)
    monkeypatch.setenv("CLUSTERCTL_SKIP_STORE_CHECK", "1")
    assert machine.dpkg("--purge", "clusterctl").returncode == 0


def test_the_refusal_outlasts_a_purge_without_a_state_directory(machine: Machine) -> None:
    miss_a_release(machine)
    shutil.rmtree(machine.state)
    assert machine.dpkg("--purge", "clusterctl").returncode == 0
    assert "clusterctl-refuses-this-downgrade" in machine.install(OLD).stderr


@pytest.mark.parametrize("event", [hold_the_vote, become_a_witness, protect_the_store])
def test_a_purge_ends_the_refusal_if_it_ends_the_obstacle(
    machine: Machine, event: Callable[[Machine], None]
) -> None:
    event(machine)
    assert machine.dpkg("--purge", "clusterctl").returncode == 0
    assert (machine.install(OLD).returncode, machine.version) == (0, OLD)


def test_only_the_first_start_needs_to_write_the_marker(machine: Machine) -> None:
    make_a_mirror(machine)
    renamed = plan(machine.root, "b")
    read_only = patch.object(Path, "touch", side_effect=OSError(errno.EROFS, "read-only"))
    with read_only, pytest.raises(OSError, match="read-only"):
        mirror_bindings.bind(renamed)
    bound = mirror_bindings.bind(renamed)
    with read_only:
        assert mirror_bindings.bind(renamed) == bound
