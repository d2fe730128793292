"""Checks the disks in the specs against the devices that the servers report.

It finds devices that are in use, too small or missing. `apply` and `diff` run it for the objects
that would change.

A device that no server reports is only a warning: reports are up to five minutes old, and a server
may be offline.
"""

import math
import posixpath
from collections.abc import Container, Iterator, Mapping, Sequence

from clusterctl.planning.changes import Proposal
from clusterctl.planning.rules.consent_rules import check_consent
from clusterctl.planning.rules.growth_rules import Sides, check_growth, largest, room_of
from clusterctl.views.mirrors import sides_of
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import ServerFacts
from reconciler.decide.records.storage_facts import StorageFacts
from reconciler.mirror.metadata import Geometry
from reconciler.mirror.settings import SHARED_METADATA
from specs.errors import SpecErrors, SpecProblem
from specs.resource import Mirror, Resource, Use
from specs.rules.check import errors_of
from specs.rules.timing_rules import CLOCK_DRIFT, check_watchdog, self_end
from specs.spec_set import LoadedObject, ObjectRef, SpecSet


def check_devices(
    proposal: Proposal, records: StoredRecords, with_data: Container[str] = ()
) -> tuple[SpecProblem, ...]:
    """Return the device warnings for changed objects, in order of file and line.

    Raises `SpecErrors` if there are errors. The mirrors in `with_data` already hold data, so they
    need no `formatConsent`.
    """
    specs, found = proposal.new, list[SpecProblem]()
    facts, sides = records.server_facts, records.mirror_status
    for name, resource in specs.resources.items():
        ref, group = ObjectRef("Resource", name), resource.spec.group
        if not proposal.affects(name) or group not in specs.groups or not resource.spec.uses():
            continue
        is_new = ref not in proposal.old.objects
        if name not in with_data:
            found += check_consent(specs, specs.objects[ref], resource, is_new, records)
        for server in specs.eligible_servers(group):
            said = facts.get(server)
            storage = said.storage if said is not None else None
            found += _on(server, specs, specs.objects[ref], resource, storage, proposal.old)
            found += _too_small(server, specs, resource, facts, sides)
            mirror = resource.spec.mirror()
            if storage is not None and mirror is not None and is_new:
                found += _room(server, specs.objects[ref], mirror, storage)
        if (before := proposal.old.resources.get(name)) is not None:
            found += check_growth(specs, specs.objects[ref], before, resource, facts, sides)
    found += _watchdogs(proposal, facts)
    found.sort(key=lambda p: (p.file, p.line, p.column, p.path, p.code, p.message))
    if errors := errors_of(found):
        raise SpecErrors(*errors)
    return tuple(found)


def _watchdogs(proposal: Proposal, facts: Mapping[str, ServerFacts]) -> Iterator[SpecProblem]:
    """Warn if a server's watchdog does not support the configured timeout.

    The watchdog then uses a longer timeout, which must also satisfy the timing rules.
    """
    for name, server in proposal.new.servers.items():
        ref, watchdog = ObjectRef("Server", name), server.spec.watchdog
        if str(ref) not in proposal.texts or watchdog is None or name not in facts:
            continue
        item, cluster = proposal.new.objects[ref], proposal.new.cluster
        timing = cluster.spec.timing.resolved() if cluster else None
        turns, supported = facts[name].watchdog_turns, facts[name].watchdog_least_s
        armed = timing.watchdog_timeout(watchdog.timeout, turns) if timing else watchdog.timeout
        least = max(armed, supported)
        fits = timing is None or next(check_watchdog(item, least, timing), None) is None
        if fits and armed >= supported:
            continue
        device = watchdog.device
        if turns > 1 and armed >= supported:
            text = f"{device} of {name} runs its timeout twice, so a reset can take {least:g}s"
        else:
            text = f"{device} of {name} supports no timeout below {least:g}s and will use that"
        if timing is not None and not fits:
            # sessionTTL alone would switch the tolerance off.
            ttl = math.ceil(self_end(timing, least) / (1 - CLOCK_DRIFT))
            fields = f"sessionTTL: {ttl}s, stallTolerance: {timing.stall_tolerance:g}s"
            text += f"; that exceeds sessionTTL, so set {fields} in spec.timing of the Cluster"
        yield item.problem(("spec", "watchdog", "timeout"), text, "W0613")


def devices_on(server: str, specs: SpecSet, resource: Resource) -> list[Use]:
    """Return the devices that the resource uses on this server.

    For a hybrid disk, that is only the device of this server's server group.
    """
    shared = resource.spec.shared_disk(sides_of(specs, resource.metadata.name).get(server, ""))
    devices = [use for use in resource.spec.uses() if use.name.startswith("/dev/")]
    own = [use for use in devices if use.server in ("", server)]
    return [use for use in own if shared in ("", use.name)]


def _on(
    server: str,
    specs: SpecSet,
    item: LoadedObject,
    resource: Resource,
    facts: StorageFacts | None,
    old: SpecSet,
) -> Iterator[SpecProblem]:
    devices = devices_on(server, specs, resource)
    points = [use for use in resource.spec.uses() if use.is_mount_point]
    if facts is None:
        if devices:
            text = f"{server} has not reported its devices, so they were not checked"
            yield item.problem(devices[0].path, text, "W0611")
        return
    before = old.resources.get(resource.metadata.name)
    kept = {use.name for use in before.spec.uses()} if before else set()
    for use in devices:
        device = facts.device(use.name)
        if device and device.use and device.is_used_by_content and resource.spec.raw_volumes():
            # The start still refuses a device that this server really uses.
            if use.name not in kept:
                text = f"{use.name} is {device.use} on {server}, which must no longer use it"
                yield item.problem(use.path, text, "W0640")
            continue
        mounted = [f"mounted on {point.name}" for point in points]
        yield from _device(server, item, use, mounted, facts)
    for point in points:
        if posixpath.normpath(point.name) in facts.fstab:
            text = f"{server} also mounts {point.name} at boot; remove it from /etc/fstab there"
            yield item.problem(point.path, text, "E0312")


def _device(
    server: str,
    item: LoadedObject,
    use: Use,
    own: Sequence[str],
    facts: StorageFacts,
) -> Iterator[SpecProblem]:
    device = facts.device(use.name)
    if device is None:
        text = f"{server} has no device {use.name}"
        text += "" if use.server else "; it needs the same name on every server"
        yield item.problem(use.path, text, "W0611")
        return
    if device.use and device.use not in own:
        text = f"{use.name} is {device.use} on {server}"
        yield item.problem(use.path, text, "E0312")


def _too_small(
    server: str, specs: SpecSet, resource: Resource, facts: Mapping[str, ServerFacts], sides: Sides
) -> Iterator[SpecProblem]:
    """Yield an error for a mirror's device that is too small, with the size that would fit on both
    servers."""
    mirror, name = resource.spec.mirror(), resource.metadata.name
    if mirror is None:
        return
    servers = specs.eligible_servers(resource.spec.group)
    needed = mirror.size + (SHARED_METADATA if resource.spec.mirrored_groups() else 0)
    for use in devices_on(server, specs, resource):
        known = sides if mirror.two_servers else {}
        disks = {s: mirror.device_on(s) or use.name for s in servers}
        rooms = {s: room_of(s, name, disks[s], facts, known) for s in servers}
        room = rooms[server]
        if room is not None and room < needed:
            text = f"{use.name} has {room} bytes on {server}, but size is {mirror.size}"
            if needed > mirror.size:
                text += f" and the mirror's metadata needs {SHARED_METADATA}"
            text += largest(rooms) if mirror.two_servers else ""
            item = specs.objects[ObjectRef("Resource", name)]
            yield item.problem(("spec", "size"), text, "E0313")


def _room(
    server: str, item: LoadedObject, mirror: Mirror, facts: StorageFacts
) -> Iterator[SpecProblem]:
    """Warn if a new mirror's files do not fit on the server. Existing mirrors are not checked."""
    if not mirror.two_servers:
        return
    needed = Geometry().file_size(mirror.size)
    history = mirror.queue_limit if mirror.asynchronous else 0
    free = facts.free_at(mirror.metadata)
    if free is not None and free < needed + history:
        text = f"{mirror.metadata} needs {needed + history} bytes, but {server} has {free} free"
        yield item.problem(("spec", "metadataFile"), text, "W0612", at="key")
    free = facts.free_at(mirror.file) if mirror.file else None
    if free is not None and free < mirror.size:
        text = f"{mirror.file} needs {mirror.size} bytes, but {server} has {free} free"
        yield item.problem(("spec", "size"), text, "W0612")
