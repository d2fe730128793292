"""Prepares the disk of a lab server that boots systemd. Called by nspawn.py before each boot.

A new disk contains the host's files, but none of the host's services is enabled on it. clusterctl
is installed in the same layout as by the Debian package, using the code that runs the lab. This
module uses only the standard library.
"""

import shlex
import shutil
import uuid
from pathlib import Path

from clusterctl.lab import init, plan

HOME = "opt/clusterctl"
_HERE = Path(__file__).resolve().parents[1]
# in a checkout, or in the package if pip installed it
UNITS = (_HERE.parent / "packaging/systemd", _HERE / "units")
# what Debian lets each boot start, and a server needs
STARTED = {
    "dbus.service",
    "dbus.socket",
    "systemd-journal-flush.service",
    "systemd-journald-dev-log.socket",
    "systemd-journald.service",
    "systemd-journald.socket",
    "systemd-tmpfiles-setup.service",
}
PROGRAMS = {
    "python": (),
    "clusterctl": ("-m", "clusterctl"),
    "reconciler": ("-m", "reconciler.agent"),
}
# The code may be in a home directory or in /tmp. As with servers without systemd, nothing starts
# while /etc/clusterctl/disabled has its name.
DROP_IN = """\
[Unit]
ConditionPathExists=!/etc/clusterctl/disabled/{name}

[Service]
ProtectHome=no
PrivateTmp=no
"""


def prepare(lab: plan.Plan, node: plan.Node, root: Path) -> None:
    """Prepare the server's disk, which is mounted on `root`.

    A new disk is set up first. The host names of all servers are written on every call.
    """
    ready = lab.node_directory(node.name) / "disk/ready"
    if not ready.exists():
        forget_machine(root)
        if not lab.image:
            install(lab, root)
        ready.touch()
    init.write_names(lab, node, root)


def forget_machine(root: Path) -> None:
    """Remove the machine's identity and enabled services from a copy of its files."""
    for folder in ("etc/systemd/system", "usr/lib/systemd/system"):
        for wanted in (root / folder).glob("*.target.*/*"):
            if wanted.parent.suffix in (".wants", ".requires") and wanted.name not in STARTED:
                wanted.unlink()
    for script in (root / "etc").glob("rc?.d/S*"):
        script.rename(script.with_name(f"K{script.name[1:]}"))  # update-rc.d fails without a link
    for name in ("etc/fstab", "etc/crypttab", "usr/sbin/policy-rc.d"):
        (root / name).unlink(missing_ok=True)
    for name in ("etc/clusterctl", "var/lib/clusterctl", "var/log/clusterctl", "var/log/journal"):
        shutil.rmtree(root / name, ignore_errors=True)
    # With its own machine id, this is not a first boot, which would enable all units.
    (root / "etc/machine-id").write_text(f"{uuid.uuid4().hex}\n")
    (root / "var/log/journal").mkdir(parents=True)
    default = root / "etc/systemd/system/default.target"
    default.unlink(missing_ok=True)
    default.symlink_to("/lib/systemd/system/multi-user.target")


def install(lab: plan.Plan, root: Path) -> None:
    """Install the running clusterctl code on a server, unless it came from the Debian package."""
    if lab.source.is_relative_to(f"/{HOME}"):
        return
    programs = root / HOME / "bin"
    programs.mkdir(parents=True, exist_ok=True)
    for name, words in PROGRAMS.items():
        (programs / name).unlink(missing_ok=True)
        (programs / name).write_text(_launcher(lab, words))
        (programs / name).chmod(0o755)
    for name in ("clusterctl", "reconciler"):
        _link(root / "usr/bin" / name, f"/{HOME}/bin/{name}")
    if not (root / "usr/bin/etcd").exists():
        _link(root / "usr/bin/etcd", shutil.which("etcd", path=init.environment(lab)["PATH"]) or "")
    folder = next(each for each in UNITS if each.is_dir())
    for unit in folder.glob("clusterctl-*"):
        shutil.copy(unit, root / "usr/lib/systemd/system" / unit.name)
    for drop_ins in folder.glob("*.d"):
        shutil.copytree(
            drop_ins, root / "usr/lib/systemd/system" / drop_ins.name, dirs_exist_ok=True
        )
    for unit in folder.glob("*.service"):
        changes = root / "etc/systemd/system" / f"{unit.name}.d"
        changes.mkdir(exist_ok=True)
        name = unit.stem.removeprefix("clusterctl-")
        (changes / "lab.conf").write_text(DROP_IN.format(name=name))


def _launcher(lab: plan.Plan, words: tuple[str, ...]) -> str:
    """Return a script that runs the lab's code with the settings of the lab."""
    settings = [
        f"export {name}={shlex.quote(text)}" for name, text in init.environment(lab).items()
    ]
    return "\n".join(["#!/bin/sh", *settings, f'exec {shlex.join([lab.python, *words])} "$@"', ""])


def _link(path: Path, target: str) -> None:
    path.unlink(missing_ok=True)
    path.symlink_to(target)
