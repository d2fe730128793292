"""Implements the operating system interface `ports.host.Host` on Linux. The agent creates one."""

from pathlib import Path
from typing import Self

from reconciler.adapters.linux.bound_mirrors import BoundMirrors
from reconciler.adapters.linux.claims import LinuxClaims
from reconciler.adapters.linux.config_files.files import LinuxConfigFiles
from reconciler.adapters.linux.daemons import LinuxDaemons
from reconciler.adapters.linux.disks import LinuxDisks
from reconciler.adapters.linux.inventory import LinuxInventory
from reconciler.adapters.linux.names import LinuxNames
from reconciler.adapters.linux.network import LinuxNetwork
from reconciler.adapters.linux.probes import LinuxProbes
from reconciler.adapters.linux.processes import LinuxProcesses
from reconciler.adapters.linux.remote_mounts import LinuxRemoteMounts
from reconciler.adapters.linux.resource_agents import LinuxResourceAgents
from reconciler.adapters.linux.routing import LinuxRouting
from reconciler.adapters.linux.runners import LinuxRunners
from reconciler.adapters.linux.scripts import LinuxScripts
from reconciler.adapters.linux.unit_runners import UnitRunners
from reconciler.adapters.linux.units import LinuxUnits
from reconciler.adapters.linux.virtual_machines import LinuxVirtualMachines
from reconciler.adapters.linux.volumes import LinuxVolumes


class LinuxHost:
    """Gives the agent access to this server's processes, network, disks and services.

    Use it as `async with LinuxHost(run_directory) as host:`. Workloads keep running when that block
    ends.

    Without a `state_directory`, all files are below the run directory. `cluster_key` and `boot` are
    needed only for mirrors. `pki` is needed for mirrors, virtual machines and reservation keys.
    `probes` runs resource agents and the checks that may hang.
    """

    def __init__(
        self,
        run_directory: Path,
        state_directory: Path | None = None,
        cluster_key: Path | None = None,
        boot: str = "",
        pki: Path | None = None,
        probes: LinuxProbes | None = None,
    ) -> None:
        self._probes = probes or LinuxProbes()
        self.mirrors = BoundMirrors(run_directory, cluster_key, boot, pki)
        self.volumes = LinuxVolumes()
        self.disks = LinuxDisks(run_directory, pki / "ca.crt" if pki is not None else None)
        self.scripts = LinuxScripts(
            state_directory or run_directory, run_directory if state_directory else None
        )
        self.network = LinuxNetwork(run_directory)
        self.runners = LinuxRunners(run_directory)
        self.inventory = LinuxInventory(self._probes)
        self.agents = LinuxResourceAgents(
            self.runners, self._probes, self.inventory, run_directory, state_directory
        )
        self.virtual_machines = LinuxVirtualMachines(run_directory, pki)
        self.units = LinuxUnits(run_directory)
        self.unit_runners = UnitRunners(self.units)
        self.processes = LinuxProcesses(
            run_directory, self.units, self.virtual_machines.domains, self.runners.record_of
        )
        self.claims = LinuxClaims(run_directory)
        self.routing = LinuxRouting()
        self.names = LinuxNames()
        self.remote_mounts = LinuxRemoteMounts()
        self.daemons = LinuxDaemons(run_directory)
        self.config_files = LinuxConfigFiles(state_directory or run_directory)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self._probes.close()
        self.volumes.close()
        self.network.close()
        self.runners.close()
        self.units.close()
