"""Judges how far an applied change has reached a group's instances."""

from collections.abc import Sequence
from dataclasses import dataclass

from clusterctl.forecast.preview import Impact, ImpactKind
from clusterctl.views.group import group_view
from clusterctl.views.group_model import InstanceView, Role
from clusterctl.views.stored import StoredRecords
from reconciler.decide.snapshot import Specs, resource_digest
from specs.instances import instance_name


@dataclass(frozen=True)
class InstanceProgress:
    """The instances' state in `records`, compared with `before` and with the applied `specs`."""

    before: StoredRecords
    records: StoredRecords
    specs: Specs
    revision: int

    def failure(self, group: str) -> str:
        """Describe the first instance that has failed since the change; "" if none has."""
        earlier = {one.server: one for one in group_view(group, self.before).instances}
        instances = group_view(group, self.records).instances
        outdated = ", ".join(one.server for one in instances if one.outdated)
        for one in instances:
            if one.expected and self._has_failed(group, one, earlier.get(one.server)):
                halt = f"the rolling restart has halted, and the previous spec runs on {outdated}"
                return f"{halt}: {one.problem}" if outdated else one.problem
        return ""

    def _has_failed(self, group: str, now: InstanceView, was: InstanceView | None) -> bool:
        """Return whether it has failed anew. The change may be the repair of an older failure."""
        if now.role.is_healthy:
            return False
        known = {one.epoch for one in was.failures} if was else set()
        if was is not None and was.role is Role.FAILED:
            known.add(was.epoch)
        if any(one.epoch not in known and one.kind != "lost" for one in now.failures):
            return True
        report = self.records.group_status.get((now.server, instance_name(group, now.server)))
        is_read = report is not None and report.revision >= self.revision
        return now.role is Role.FAILED and is_read and now.epoch not in known

    def waits_for(self, group: str, effects: Sequence[Impact]) -> str:
        """Describe the first instance that has not followed the change yet; "" if all have."""
        instances = {one.server: one for one in group_view(group, self.records).instances}
        for effect in effects:
            for server in effect.servers:
                one = instances.get(server)
                if not self._has_followed(effect, server, one):
                    is_told = one is not None and (one.outdated or not one.role.is_healthy)
                    return one.problem if one and is_told else f"waiting for {server}"
        return ""

    def _has_followed(self, effect: Impact, server: str, one: InstanceView | None) -> bool:
        if effect.kind is ImpactKind.STOP:
            left = (r for r in one.resources if r.name in effect.resources) if one else ()
            is_away = one is not None and one.role is Role.UNKNOWN and not one.expected
            return is_away or all(r.state == "inactive" for r in left)
        if one is None or not one.expected:
            return one is not None
        report = self.records.group_status.get((server, instance_name(effect.group, server)))
        if report is None or report.revision < self.revision or not one.role.is_healthy:
            return False
        # A server reports a new revision before it acts on it, or calls itself outdated.
        names = (instance_name(name, server) for name in effect.resources)
        return not one.outdated and all(
            report.proven.get(name) == resource_digest(self.specs.resources[name]) for name in names
        )
