"""Finds the process of this server's etcd member, and restarts it through its supervisor."""

import os
import signal
from contextlib import suppress
from pathlib import Path

from clusterctl.bootstrap import launcher, units
from clusterctl.host.layout import BootstrapError, Layout


def running(layout: Layout) -> set[int]:
    """Return the ids of the etcd processes that were started with this server's configuration."""
    found = set()
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # it has ended meanwhile
            if _is_member(process, layout.etcd_config):
                found.add(int(process.name))
    return found


def _is_member(process: Path, config: Path) -> bool:
    program, *arguments = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
    if Path(program).name != "etcd" and launcher.MODULE not in arguments:
        return False
    if not {str(config), f"--config-file={config}"} & {*arguments}:
        variables = os.fsdecode((process / "environ").read_bytes()).split("\0")
        if f"{launcher.CONFIG_VARIABLE}={config}" not in variables:
            return False
    # In a container or a lab, the same path is the configuration of another cluster.
    return (process / "root" / config.relative_to("/")).samefile(config)


def restart(layout: Layout) -> set[int]:
    """Trigger a restart of etcd, and return the old process ids. Raises `BootstrapError`."""
    old = running(layout)
    if layout == Layout() and units.are_installed():
        units.restart([units.ETCD])
        return old
    for pid in old:
        try:
            os.kill(pid, signal.SIGTERM)
        except ProcessLookupError:
            continue
        except OSError as error:
            raise BootstrapError(f"etcd cannot be stopped: {error.strerror}") from error
    return old
