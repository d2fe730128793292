"""Asks the probe process which files of a group's database are not on its disks."""

import json
from collections.abc import Sequence

from reconciler.ports.host import Host, HostError
from reconciler.ports.probes import Probes, ProbeUnavailable

TIMEOUT_S = 10.0


async def files_outside(
    host: Host, probes: Probes, resources: Sequence[str], disks: Sequence[str]
) -> Sequence[str] | None:
    """Return the paths of the database files that are not on one of `disks`.

    Return None if the resources run no database. Raises `HostError`.
    """
    claims, held = host.units.claims(), host.runners.names()
    runners = [await host.runners.observe(name) for name in resources if name in held]
    settings = {
        "disks": list(disks),
        "cgroups": [one for name in resources if name in claims for one in claims[name].cgroups],
        "pids": [runner.pid for runner in runners if runner.pid],
    }
    try:
        sample = await probes.run("database-files", settings, TIMEOUT_S)
    except ProbeUnavailable as error:
        raise HostError(str(error)) from error
    if not sample.healthy:
        raise HostError(sample.reason)
    found: list[str] | None = json.loads(sample.output)
    return found
