"""Finds what could use a disk without a file system behind the cluster's back."""

from collections.abc import Iterator, Mapping

from clusterctl.planning.rules.device_rules import devices_on
from reconciler.decide.records import ServerFacts
from reconciler.decide.records.storage_facts import PARTITIONED
from specs.spec_set import SpecSet


def raw_disk_risks(
    specs: SpecSet, name: str, facts: Mapping[str, ServerFacts]
) -> Iterator[tuple[str, str]]:
    """Yield (message, next command) for each risk. `facts` are those of the live servers."""
    disk = specs.resources[name]
    group = disk.spec.group
    others = (one.spec for one in specs.resources_of(group))
    if all(spec.is_disk or spec.addresses() for spec in others):
        text = (
            f"no resource of group {group} uses {name}; if a volume group or an iSCSI target "
            "holds it at a move, its server resets itself"
        )
        yield text, f"clusterctl describe group/{group}"
    for server in specs.eligible_servers(group):
        storage = facts[server].storage if server in facts else None
        for use in devices_on(server, specs, disk) if server in facts else ():
            device = storage.device(use.name) if storage else None
            if storage is None:
                yield f"{server} has not reported its devices, so {name} was not checked there", ""
            elif device is not None and device.use and device.use != PARTITIONED:
                # The gate hides a device's content from udev, and so from this report.
                text = (
                    f"{use.name} of {name} is {device.use} on {server}, whose system may write to "
                    "it while another server runs the group"
                )
                yield text, f"on {server}: clusterctl volume gate"
