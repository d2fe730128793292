"""What the built package brings besides its programs: licences, manual pages, completions, and its
settings for needrestart. Debian's own programs read them."""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler import __version__
from tests.system.packaging.installed_servers import InstalledServers, download, eventually, missing
from tests.system.packaging.installed_setup import servers as servers
from tests.system.packaging.page_walk import Walk, first_group, install, main_pid, make_cluster

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]
needs_servers = pytest.mark.skipif(bool(missing()), reason=missing() or "servers can be made")

SETTINGS = "/etc/needrestart/conf.d/clusterctl.conf"
SLEEPER = "[Service]\nExecStart=/usr/bin/python3 -c 'import signal; signal.pause()'\n"


def output(*argv: str | Path, **variables: str) -> str:
    done = subprocess.run(
        argv, env=os.environ | variables, capture_output=True, text=True, timeout=120, check=False
    )
    assert (done.returncode, done.stderr) == (0, ""), argv
    return done.stdout


@pytest.fixture(scope="module")
def files(package: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("unpacked")
    output("dpkg-deb", "--extract", package, directory)
    return directory


def test_the_package_has_the_version_of_the_source(package: Path, files: Path) -> None:
    version = output("dpkg-deb", "--field", package, "Version").strip()
    assert version == __version__.replace(".dev", "~dev")
    assert {one.stem for one in files.rglob("clusterctl-*.dist-info")} == {
        f"clusterctl-{__version__}"
    }


def test_all_that_is_bundled_has_its_licence(files: Path) -> None:
    text = (files / "usr/share/doc/clusterctl/copyright").read_text(encoding="utf-8")
    site = files / "opt/clusterctl/lib/python3.11/site-packages"
    others = [one for one in site.glob("*.dist-info") if not one.name.startswith("clusterctl-")]
    assert len(others) > 30
    for one in others:
        name, _, version = one.stem.lower().replace("_", "-").rpartition("-")
        assert re.search(rf"(?m)^  {name} {version} +\w", text), name
    licences = [file for one in others for file in one.rglob("*") if "LICEN" in file.name]
    licences += [*site.glob("clusterctl/**/*.LICENSE"), *site.glob("python_ipmi-*/**/COPYING")]
    assert [one for one in licences if one.read_text(encoding="utf-8").strip() not in text] == []
    (source,) = re.findall(r"source code in /(\S+)\. ", " ".join(text.split()))
    assert (files / source / "__init__.py").is_file()


@pytest.mark.skipif(not shutil.which("man"), reason="man is not installed")
def test_no_manual_page_has_a_warning(files: Path) -> None:
    pages = [one for one in files.glob("usr/share/man/*/*") if not one.is_symlink()]
    assert len(pages) > 60
    for page in pages:
        shown = output("man", "--warnings=w", "-l", page, MANWIDTH="80", LC_ALL="C.UTF-8")
        assert "--help" in shown, page
    assert output("lexgrog", *pages).count(" - ") >= len(pages)
    for program in (files / "usr/bin").iterdir():
        assert output("man", "-w", program.name, MANPATH=str(files / "usr/share/man"))


@pytest.mark.integration
@needs_servers
def test_changed_settings_stay_until_the_purge(servers: InstalledServers, package: Path) -> None:
    servers.put("n1", "/root/new.deb", package.read_bytes())
    on = Walk(servers).on
    on("n1", f"dpkg --force-depends --install new.deb && echo '# changed' >>{SETTINGS}")
    for step in ("--install new.deb", "--remove clusterctl"):
        on("n1", f"dpkg --force-depends {step}")
        assert on("n1", f"tail -n 1 {SETTINGS}") == "# changed\n"
    on("n1", f"dpkg --purge clusterctl && ! ls {SETTINGS}*")


def add(servers: InstalledServers, *packages: str) -> None:
    """Install Debian packages on n1, which has no network and began with this machine's files."""
    plan = output("apt-get", "install", "--simulate", "--no-install-recommends", *packages)
    servers.run("n1", "mkdir", "/root/added")
    for name in {*packages, *re.findall(r"(?m)^Inst (\S+)", plan)}:
        servers.put("n1", f"/root/added/{name}.deb", download(name).read_bytes())
    servers.run("n1", "dpkg", "--install", "--recursive", "/root/added")


@pytest.fixture(scope="module")
def walk(package: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Walk]:
    """The cluster of the install page, with its group on n1."""
    servers = InstalledServers(tmp_path_factory.mktemp("contents") / "lab")
    try:
        servers.start()
        made = Walk(servers)
        install(made, package)
        add(servers, "needrestart", "bash-completion", "zsh", "fish", "tmux")
        make_cluster(made)
        first_group(made)
        yield made
    finally:
        servers.stop()


@pytest.mark.integration
@needs_servers
@pytest.mark.parametrize(
    ("shell", "setup"),
    [
        ("bash --norc", ". /usr/share/bash-completion/bash_completion"),
        ("zsh -f", "autoload compinit; compinit"),
        ("fish", "set fish_autosuggestion_enabled 0"),
    ],
)
def test_the_tab_key_completes(walk: Walk, shell: str, setup: str) -> None:
    def tmux(*words: str) -> str:
        return walk.servers.run("n1", "tmux", "-L", shell.split()[0], *words).stdout

    def shows(text: str) -> None:
        eventually(lambda: text in tmux("capture-pane", "-p"), f"{shell} shows {text}")

    walk.on("n1", f"systemd-run -p Type=forking tmux -L {shell.split()[0]} new -d -c /root {shell}")
    tmux("send-keys", f"{setup}; printf 'is %s\\n' ready", "Enter")
    shows("is ready")
    # No names of objects: they are offered only if the store answers quickly.
    for typed, completed in (
        ("clusterctl undr", "clusterctl undrain"),
        ("haclusterctl cluster join --witn", "haclusterctl cluster join --witness"),
        ("clusterctl status -o js", "clusterctl status -o json"),
        ("clusterctl apply cluster.y", "clusterctl apply cluster.yaml"),
    ):
        tmux("send-keys", "C-u", typed, "Tab")
        shows(completed)
    tmux("kill-server")


@pytest.mark.integration
@needs_servers
def test_needrestart_restarts_only_what_is_not_the_clusters(walk: Walk) -> None:
    servers = walk.servers
    # The name of the other service begins with that of the cluster's.
    for unit in ("shop@", "shop@blue-2"):
        servers.put("n1", f"/etc/systemd/system/{unit}.service", SLEEPER, 0o644)
    walk.on("n1", "systemctl daemon-reload && systemctl start shop@blue-2")
    create = "clusterctl create group shop --service shop@blue --server n1"
    walk.on("n1", f"{create} | clusterctl apply -f -")
    walk.on("n1", "clusterctl wait group/shop --for online --timeout 60s")
    kept = ("clusterctl-agent", "clusterctl-etcd", "clusterctl-enrolment", "shop@blue")
    before = {unit: main_pid(servers, "n1", unit) for unit in (*kept, "shop@blue-2")}
    for program in ("/usr/bin/etcd", os.path.realpath("/usr/bin/python3")):  # as an upgrade does
        walk.on("n1", f"cp -p {program} {program}.new && mv {program}.new {program}")

    walk.on("n1", f"mv {SETTINGS} /root")
    planned = walk.on("n1", "needrestart -l -r l 2>&1").partition("being deferred")[0]
    walk.on("n1", f"mv /root/clusterctl.conf {SETTINGS}")
    assert [unit for unit in before if f"restart {unit}.service" not in planned] == [], planned

    said = walk.on("n1", "needrestart -l -r a 2>&1")
    restarted = [unit for unit, pid in before.items() if main_pid(servers, "n1", unit) != pid]
    assert restarted == ["shop@blue-2"], said
    deferred = said.partition("being deferred")[2]
    assert [unit for unit in kept if f"restart {unit}.service" not in deferred] == [], said
