"""Starts and stops the installed systemd units for `cluster init` and `join`.

Without systemd, these functions do nothing. That applies to most lab servers, which have their own
supervisor.
"""

import subprocess
from collections.abc import Sequence
from pathlib import Path

from clusterctl.host.layout import BootstrapError

ETCD = "clusterctl-etcd.service"
AGENT = "clusterctl-agent.service"
ENROLMENT = "clusterctl-enrolment.service"
DRAIN = "clusterctl-drain.service"
STATUS = "clusterctl-status.service"  # the unit of the agent starts it
SPARE_PATH = "clusterctl-spare.path"  # the units of the agent and of etcd start it
SPARE = "clusterctl-spare.service"  # `SPARE_PATH` starts it in a pair, also after a stop
FOREIGN_ETCD = "etcd.service"

SYSTEMD_RUNS = Path("/run/systemd/system")
UNIT_DIRECTORIES = (
    Path("/etc/systemd/system"),
    Path("/usr/local/lib/systemd/system"),
    Path("/lib/systemd/system"),
    Path("/usr/lib/systemd/system"),
)
CALL_TIMEOUT_S = 30.0


def are_installed() -> bool:
    """Return whether systemd runs here and the clusterctl units are installed."""
    return SYSTEMD_RUNS.is_dir() and any(
        (directory / AGENT).exists() for directory in UNIT_DIRECTORIES
    )


def refuse_foreign_etcd() -> None:
    """Refuse to continue while Debian's own etcd runs, which uses the store's port.

    The operator must decide whether it can be stopped.
    """
    if _systemctl("is-active", "--quiet", FOREIGN_ETCD).returncode == 0:
        raise BootstrapError(
            f"{FOREIGN_ETCD} uses the port of the cluster's store on this server; if nothing else "
            f"needs it: systemctl disable --now {FOREIGN_ETCD}, then repeat this command"
        )


def start(units: Sequence[str]) -> None:
    """Enable and start units, now and at each boot, without waiting until they are ready.

    Units that are running are left alone. Raises `BootstrapError`.
    """
    # etcd is ready when it has a quorum, so waiting for it here could take forever
    done = _systemctl("enable", "--quiet", *units)
    if done.returncode == 0:
        done = _systemctl("start", "--no-block", *units)
    if done.returncode:
        reason = done.stderr.strip().splitlines()
        raise BootstrapError(
            f"{', '.join(units)} cannot be started: {reason[-1] if reason else 'no reason given'}"
        )


def stop(units: Sequence[str]) -> None:
    """Stop units and wait until they have ended. Raises `BootstrapError`."""
    _ask("stop", units)


def restart(units: Sequence[str]) -> None:
    """Restart units without waiting until they are ready. Raises `BootstrapError`."""
    _ask("restart", units, "--no-block")


def _ask(verb: str, units: Sequence[str], *options: str) -> None:
    done = _systemctl(verb, *options, *units)
    if done.returncode:
        reason = done.stderr.strip().splitlines()
        raise BootstrapError(
            f"systemctl {verb} {' '.join(units)}: {reason[-1] if reason else 'no reason given'}"
        )


def _systemctl(*arguments: str) -> "subprocess.CompletedProcess[str]":
    try:
        return subprocess.run(
            ["systemctl", *arguments],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=CALL_TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired as error:
        raise BootstrapError(
            f"systemctl {arguments[0]} took longer than {CALL_TIMEOUT_S:.0f} s; see "
            "`systemctl list-jobs`, then repeat this command"
        ) from error
    except OSError as error:
        raise BootstrapError(f"systemctl cannot be run: {error.strerror}") from error
