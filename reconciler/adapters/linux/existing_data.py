"""Inspects the data that a resource would hide or overwrite here, before its spec is applied."""

import asyncio
import os
from contextlib import suppress
from dataclasses import replace
from itertools import islice

from reconciler.adapters.linux import mirror_bindings, mount_table
from reconciler.decide.records.readiness import ExistingData
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import STATE_DIRECTORY, MirrorPlan
from specs.resource import Resource

TIMEOUT_S = 2.0
MAX_NAMES = 3


class DataInspector:
    """Inspects data in a thread. A hanging disk occupies at most one thread for each resource."""

    def __init__(self, server: str) -> None:
        self._server = server
        self._pending: dict[str, asyncio.Future[ExistingData]] = {}

    async def __call__(self, resource: Resource) -> ExistingData | None:
        """Return the existing data that the resource would hide or overwrite on this server.

        Return None if the resource neither mounts nor mirrors, or if the disk answers too slowly.
        """
        self._pending = {name: one for name, one in self._pending.items() if not one.done()}
        name, uses = resource.metadata.name, resource.spec.uses()
        has_data = resource.spec.mirror() is not None or any(use.is_mount_point for use in uses)
        if name in self._pending or not has_data:
            return None
        loop = asyncio.get_running_loop()
        future = self._pending[name] = loop.run_in_executor(None, inspect, resource, self._server)
        await asyncio.wait({future}, timeout=TIMEOUT_S)
        return future.result() if future.done() and future.exception() is None else None


def inspect(resource: Resource, server: str) -> ExistingData:
    """Read the resource's mount points and its mirror's disk on this server. This blocks."""
    points = [use.name for use in resource.spec.uses() if use.is_mount_point]
    hidden = {point: names for point in points if (names := _entries(point))}
    name, mirror = resource.metadata.name, resource.spec.mirror()
    if mirror is None or not (data := mirror.file or mirror.device_on(server)):
        return ExistingData(hidden=hidden)
    metadata = getattr(resource.spec, "metadata_file", None) or f"{STATE_DIRECTORY}/{name}.mirror"
    plan = MirrorPlan(name, server, "", data, metadata, mirror.size, mirror.port, (), ())
    plan = replace(
        plan, raw=any(one.name in resource.spec.raw_volumes() for one in mirror.volumes[:1])
    )
    try:
        if not mirror.file:
            os.stat(data)  # noqa: PTH116 - a missing device is unknown, but a missing file is blank
        content, binding = mirror_bindings.holds(data), mirror_bindings.find(plan)
        if binding is None:
            mirror_bindings.refuse_unfit(plan)
    except HostError as error:
        return ExistingData(hidden=hidden, refusal=str(error))
    except OSError:
        return ExistingData(hidden=hidden)
    former = binding.name if binding is not None and content and not binding.held else ""
    return ExistingData(hidden=hidden, content=content, mirror=former)


def _entries(directory: str) -> tuple[str, ...]:
    """Return some names in a directory, unless it is a mount point.

    Mount points are skipped because the cluster never mounts over them, and reading one may hang.
    """
    with suppress(OSError):
        if mount_table.at(directory) is None:
            with os.scandir(directory) as entries:
                names = (os.fsencode(one.name).decode(errors="replace") for one in entries)
                return tuple(sorted(islice((n for n in names if n != "lost+found"), MAX_NAMES)))
    return ()
