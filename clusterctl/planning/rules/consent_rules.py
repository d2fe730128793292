"""Warns of new disks without a `formatConsent`, whose first start would fail.

Called by `device_rules`.
"""

from collections.abc import Iterator

from clusterctl.views.stored import StoredRecords
from specs.errors import SpecProblem
from specs.resource import Resource
from specs.spec_set import LoadedObject, SpecSet


def check_consent(
    specs: SpecSet, item: LoadedObject, resource: Resource, is_new: bool, records: StoredRecords
) -> Iterator[SpecProblem]:
    """Yield a warning if an unused disk has no `formatConsent`. `is_new` means that no resource
    of this name was applied before."""
    name, group = resource.metadata.name, resource.spec.group
    if not resource.spec.lacks_consent:
        return
    mirrored = resource.spec.mirror() is not None
    ran = name in records.mirrors if mirrored else not is_new and group in records.groups
    uses = resource.spec.uses()
    devices = {use.name for use in uses if use.name.startswith("/dev/")}
    if ran or any(_holds(server, devices, records) for server in specs.eligible_servers(group)):
        return
    text = "this disk was never used and has no formatConsent, so its first start will fail"
    if devices or not mirrored:
        text += " unless it has a file system by then"
    point = next((use.path for use in uses if use.is_mount_point), ("spec",))
    yield item.problem(point, text, "W0614", at="key")


def _holds(server: str, devices: set[str], records: StoredRecords) -> bool:
    """Return whether one of the devices is known to hold data on this server."""
    said = records.server_facts.get(server)
    if said is None or said.storage is None:
        return False
    found = [said.storage.device(name) for name in devices]
    return any(device is not None and device.holds for device in found)
