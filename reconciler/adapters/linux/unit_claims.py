"""Manages the files in /run that mark systemd units as controlled by a resource.

The drop-in stops systemd from restarting the unit, and passes the cluster's variables to it. The
claim tells the next agent of this boot which resource started the unit, and at which epoch. The
claim is written first and removed last.
"""

from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path

from reconciler.adapters.linux.atomic_file import json_files, read_json, write_json
from reconciler.adapters.linux.unit_set import Facts, UnitSet
from reconciler.files import replace_file
from reconciler.ports.host import HostError
from reconciler.ports.units import DEFAULT_STOP_S, UnitClaim, UnitTimeouts

DROP_IN = "zz-clusterctl.conf"
"""Drop-ins are read in the order of their names, whatever their directory: the last one wins."""
MEMBER_DROP_IN = "zy-clusterctl-{resource}.conf"
GUARD_DROP_IN = "zx-clusterctl-{resource}.conf"
DRAIN = "clusterctl-drain.service"
_TIMEOUT_VARIABLE = "CLUSTER_TIMEOUT_"


class UnitClaims:
    """Manages claim files in `directory` and drop-ins in `units`. Methods raise `HostError`."""

    def __init__(self, directory: Path, units: Path) -> None:
        self._directory, self._units = directory, units

    def all(self) -> dict[str, UnitClaim]:
        found = {}
        for path in json_files(self._directory):
            known = read_json(path) or {}
            try:
                found[path.stem] = UnitClaim(
                    str(known["unit"]),
                    int(known["epoch"]),
                    str(known.get("cgroup", "")),
                    dict(known.get("members", {})),
                    tuple(known.get("watched", ())),
                    float(known.get("stop_s", DEFAULT_STOP_S)),
                )
            except (KeyError, TypeError, ValueError):
                text = f"{path} cannot be read, so the systemd unit of {path.stem} is unknown"
                raise HostError(text) from None
        return found

    def of_unit(self, unit: str) -> UnitClaim | None:
        return next((claim for claim in self.all().values() if claim.unit == unit), None)

    def foreign(self, unit: str) -> set[str]:
        """Return the units claimed by resources other than the resource that owns `unit`."""
        claims = {claim.unit: claim for claim in self.all().values()}
        own = claims.pop(unit, UnitClaim(unit, 0))
        members = {name for claim in claims.values() for name in claim.members}
        return set(claims) | (members - set(own.members))

    def put(
        self, resource: str, claim: UnitClaim, variables: Mapping[str, str] | None = None
    ) -> None:
        try:
            write_json(self._directory / f"{resource}.json", asdict(claim))
            if variables is not None:  # a new start
                self.start_block(resource).unlink(missing_ok=True)
                replace_file(self.variables(resource), _environment_file(variables))
        except OSError as error:
            raise _not_noted(error) from error

    def drop(self, resource: str) -> UnitClaim | None:
        """Remove a resource's claim file and systemd drop-ins, and return the claim."""
        claim = self.all().get(resource)
        try:
            # Keep the directories: systemd rescans all unit paths when one is created or removed.
            for path in self._units.glob(f"*.d/{MEMBER_DROP_IN.format(resource=resource)}"):
                path.unlink(missing_ok=True)
            if claim is not None:
                self.drop_in(claim.unit).unlink(missing_ok=True)
            self.start_block(resource).unlink(missing_ok=True)
            self.variables(resource).unlink(missing_ok=True)
            (self._directory / f"{resource}.json").unlink(missing_ok=True)
        except OSError as error:
            raise HostError(f"the unit's claim file cannot be removed: {error.strerror}") from error
        return claim

    def variables(self, resource: str) -> Path:
        return self._directory / f"{resource}.env"

    def start_block(self, resource: str) -> Path:
        """Return the file that the dead-man switch creates to prevent the units from starting."""
        return self._directory / f"{resource}.blocked"

    def is_blocked(self, unit: str) -> bool:
        return any(self.start_block(n).exists() for n, c in self.all().items() if c.unit == unit)

    def drop_in(self, unit: str) -> Path:
        return self._units / f"{unit}.d" / DROP_IN

    def take_over(self, resource: str, unit: str, timeouts: UnitTimeouts) -> bool:
        """Write the systemd drop-in for a resource's main unit. Return whether the file changed."""
        return _write(self.drop_in(unit), self._text(resource, timeouts))

    def take_over_members(self, resource: str, units: UnitSet, timeouts: UnitTimeouts) -> bool:
        """Write the drop-ins for a service's member units. Return whether any file changed.

        A member that the cluster does not restart keeps its own `Restart=`.
        """
        changed = False
        for name in _member_services(units):
            is_worker = name in units.started_workers
            text = self._text(resource, timeouts) if is_worker else self._unit_section(resource)
            path = self.drop_in(name).with_name(MEMBER_DROP_IN.format(resource=resource))
            changed |= _write(path, text)
        return changed

    def guard(self, resource: str, unit: str) -> None:
        """Keep an unclaimed unit from starting while the resource's start-block file exists."""
        _write(self._guard_mark(resource), "")
        path = self.drop_in(unit).with_name(GUARD_DROP_IN.format(resource=resource))
        _write(path, self._unit_section(resource))

    def unguard(self, resource: str) -> None:
        try:
            if self.start_block(resource).exists():  # unlink always fails on a read-only disk
                self.start_block(resource).unlink()
            if self._guard_mark(resource).exists():
                for path in self._units.glob(f"*.d/{GUARD_DROP_IN.format(resource=resource)}"):
                    path.unlink(missing_ok=True)
                self._guard_mark(resource).unlink()
        except OSError as error:
            raise HostError(f"{error.filename} cannot be removed: {error.strerror}") from error

    def _guard_mark(self, resource: str) -> Path:
        return self._directory / f"{resource}.guarded"

    def unapplied(self, resource: str, units: UnitSet, timeouts: UnitTimeouts) -> list[str]:
        """Return the units whose current drop-in systemd has not read."""
        managed = (units.root, *units.started_workers)
        found = [n for n in managed if not self._is_applied(resource, units.facts[n], timeouts)]
        block = str(self.start_block(resource))
        return found + [
            name
            for name in (units.root, *_member_services(units))
            if block not in (condition[3] for condition in units.facts[name]["Conditions"])
        ]

    def _unit_section(self, resource: str) -> str:
        # At a shutdown the unit keeps running until its group was evacuated.
        return f"[Unit]\nBefore={DRAIN}\nConditionPathExists=!{self.start_block(resource)}\n"

    def _is_applied(self, resource: str, facts: Facts, timeouts: UnitTimeouts) -> bool:
        files = [name for name, _ in facts["EnvironmentFiles"]]
        marks = {one for one in facts["Environment"] if one.startswith(_TIMEOUT_VARIABLE)}
        is_ours = facts["Restart"] == "no" and str(self.variables(resource)) in files
        return is_ours and marks == set(_timeout_settings(timeouts).values())

    def _text(self, resource: str, timeouts: UnitTimeouts) -> str:
        settings = _timeout_settings(timeouts).items()
        return (
            f"# The cluster manages this unit, as resource {resource}. "
            "This file goes when it stops.\n"
            f"{self._unit_section(resource)}"
            "StartLimitIntervalSec=0\n"
            "[Service]\n"
            "Restart=no\n"
            f"EnvironmentFile=-{self.variables(resource)}\n"
        ) + "".join(f"{setting}\nEnvironment={mark}\n" for setting, mark in settings)


def _timeout_settings(timeouts: UnitTimeouts) -> dict[str, str]:
    """Map each timeout setting of the drop-in to an environment variable with the same value.

    The variable shows whether a unit's timeout comes from an outdated drop-in or from the unit
    itself.
    """
    return {
        f"Timeout{action}Sec={seconds:.3f}": f"{_TIMEOUT_VARIABLE}{action.upper()}={seconds:g}"
        for action, seconds in (("Start", timeouts.start_s), ("Stop", timeouts.stop_s))
        if seconds is not None
    }


def _member_services(units: UnitSet) -> list[str]:
    """Return the member units that get a drop-in.

    Transient units get none, because each would require a reload of systemd.
    """
    return [n for n in units.members if n.endswith(".service") and not units.facts[n]["Transient"]]


def _write(path: Path, text: str) -> bool:
    """Write the file if its content differs, and return whether it did.

    A needless write would make systemd warn that a reload is needed.
    """
    try:
        if path.exists() and path.read_text() == text:
            return False
        path.parent.mkdir(parents=True, exist_ok=True)
        replace_file(path, text, mode=0o644)
    except OSError as error:
        raise _not_noted(error) from error
    return True


def _not_noted(error: OSError) -> HostError:
    return HostError(f"the unit's claim file cannot be saved: {error.strerror} ({error.filename})")


def _environment_file(variables: Mapping[str, str]) -> str:
    """Format the variables for systemd: quoted, with special characters escaped."""
    quoted = (
        (name, value.replace("\\", "\\\\").replace('"', '\\"').replace("$", "\\$"))
        for name, value in sorted(variables.items())
    )
    return "".join(f'{name}="{value}"\n' for name, value in quoted)
