"""Base classes of the mirror monitors, which read the status of the local mirror engine.

The engine reconnects and copies all known differences by itself. Differences that only a
verification finds are copied if the monitor's `repair` says so.
"""

from typing import Literal

from reconciler.plugin import MonitorType, Site
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import EngineView
from reconciler.ports.probes import ProbeUnavailable, Sample
from specs.declaration import monitor_field
from specs.scalars import Name


class MirrorMonitor(MonitorType):
    """A monitor of one mirrored disk."""

    resource: Name = monitor_field("The mirrored disk.", example="data")
    broken: Literal["warning", "fault"] = monitor_field(
        "Result while the mirror has no up-to-date second copy: a warning, which is shown and "
        "notified, or a fault, which starts the `recovery`.",
        default="warning",
    )

    def resources(self) -> tuple[tuple[str, str], ...]:
        return (("resource", self.resource),)

    async def engine(self, site: Site) -> EngineView | None:
        """Return the mirror engine's status, or None if no engine runs on this server.

        Raises `ProbeUnavailable` if the resource is not a mirrored disk of the expected type.
        """
        found, types = site.resources.get(self.resource), self.resource_types()
        if found is None or found.spec.type not in types:
            raise ProbeUnavailable(f"resource {self.resource} is not a {' or '.join(types)}")
        return await site.host.mirrors.view(self.resource)

    def bad(self, reason: str) -> Sample:
        """Return a warning or a fault for a degraded mirror, as the field `broken` selects."""
        if self.broken == "fault":
            return Sample(False, reason)
        return Sample(True, reason, warning=True)


class PairMonitor(MirrorMonitor):
    """A monitor that checks the replication state of both sides of a mirror."""

    repair: Literal["none", "checksum"] = monitor_field(
        "Reaction when `clusterctl mirror verify` finds differences: only report them, or run "
        "`mirror resync --checksum` once for each such verification. The primary's data "
        "overwrites the secondary's.",
        default="none",
    )

    async def pair(self, site: Site, view: EngineView) -> Sample:
        found = state_of(self, view)
        parts = different_parts(view)
        if not parts or not found.healthy or found.warning:
            return found
        text = (
            f"the last mirror verification found {parts} differing part{'s' if parts > 1 else ''}"
        )
        command = f"clusterctl mirror resync {self.resource} --checksum"
        if self.repair == "none":
            return self.bad(f"{text}: {command}")
        try:
            # This starts a new comparison, which replaces the last one, so it is requested only
            # once.
            await site.host.mirrors.ask(self.resource, {"do": "resync", "how": "checksum"})
        except HostError as error:
            return self.bad(f"{text}, and they cannot be copied: {error}")
        return Sample(True, f"{text}: the differing blocks are copied again", warning=True)


def different_parts(view: EngineView) -> int:
    """Return how many disk regions differed in the last verification and were not copied since."""
    said = view.details.get("verify") or {}
    if not view.serves or said.get("ended") != "done" or said.get("repair"):
        return 0
    found = said.get("different", ())
    return found if isinstance(found, int) else len(found)


def state_of(monitor: MirrorMonitor, view: EngineView) -> Sample:
    """Return the probe result for the mirror's state, as this server's engine reports it."""
    details = view.details
    if view.over:
        return Sample(False, view.over)
    if view.suspended:
        return Sample(False, "writes are blocked until the store records the up-to-date side")
    connected, problem = bool(details.get("connected")), str(details.get("problem", ""))
    missing = int(details.get("bytes_to_copy", 0) or 0)
    if not view.serves:
        return _follows(monitor, view, connected, missing)
    verdict = str(details.get("verdict", ""))
    if verdict in ("split-brain", "refused") and not connected:
        return monitor.bad(f"{verdict}: {details.get('verdict_reason', '')}")
    if not connected:
        more = f", {problem}" if problem else ""
        return monitor.bad(f"the mirror's other side is unreachable{more}; {_size(missing)} differ")
    if details.get("stage") != "both":
        return Sample(
            True, f"the secondary is resynchronising; {_size(missing)} are left", warning=True
        )
    return Sample(True, "both sides of the mirror are in sync")


def _follows(monitor: MirrorMonitor, view: EngineView, connected: bool, missing: int) -> Sample:
    if view.header.isolated:
        return monitor.bad("this side of the mirror is isolated as a snapshot")
    if not connected:
        return monitor.bad("this side of the mirror is not connected to a primary")
    if not view.header.consistent:
        return Sample(
            True, f"this copy is resynchronising; {_size(missing)} are left", warning=True
        )
    return Sample(True, "this server is the mirror's secondary")


def _size(size: int) -> str:
    return f"{size / 2**20:.1f} MiB"
