"""Reports which existing data a change would overwrite on a mirror, or hide under a mount.

These are only predictions. The agents make the binding checks right before each write.
"""

from collections.abc import Iterator, Mapping

from clusterctl.planning.rules.rule import Change, Hold
from reconciler.decide.mirrors.identity import disks_of
from reconciler.decide.records.readiness import ExistingData
from specs.errors import SpecProblem
from specs.resource import Resource
from specs.spec_set import ObjectRef, SpecSet


def found_on_servers(change: Change, resource: Resource) -> dict[str, ExistingData | None]:
    """Return the existing data that each server found for the resource.

    Return None if it did not answer.
    """
    name, findings = resource.metadata.name, change.survey.findings
    return {
        server: found.existing if (found := findings.get(server, {}).get(name)) else None
        for server in change.proposal.new.eligible_servers(resource.spec.group)
    }


def disks_in(specs: SpecSet, name: str) -> dict[str, str]:
    """Map each side of a mirror to its disk. The result is empty if there is no such mirror."""
    resource = specs.resources.get(name)
    if (
        resource is None
        or resource.spec.mirror() is None
        or resource.spec.group not in specs.groups
    ):
        return {}
    return disks_of(resource, specs.eligible_servers(resource.spec.group))


def with_data(change: Change) -> set[str]:
    """Return the mirrors that have data on a side, so that they need no `formatConsent`."""
    return {
        resource.metadata.name
        for resource in change.survey.resources
        if any(one and one.content for one in found_on_servers(change, resource).values())
    }


def check_existing_data(change: Change) -> Iterator[SpecProblem | Hold]:
    """Yield warnings about existing data that new mounts would hide or new mirrors overwrite."""
    old, new = change.proposal.old, change.proposal.new
    for resource in change.survey.resources:
        name, mirror = resource.metadata.name, resource.spec.mirror()
        item, found = new.objects[ObjectRef("Resource", name)], found_on_servers(change, resource)
        for use in resource.spec.uses():
            for server, data in found.items():
                if data and use.name in data.hidden and not _mounts(old, name, server, use.name):
                    text = (
                        f"the mount will hide existing files in {use.name} on {server}, such as "
                        f"{', '.join(map(repr, data.hidden[use.name]))}; they are not copied"
                    )
                    yield item.problem(use.path, text, "W0641")
        if mirror is None or not mirror.two_servers or disks_in(old, name) == disks_in(new, name):
            continue
        path = ("spec", resource.spec.uses()[0].field)
        for server, data in found.items():
            if data is not None and data.refusal:
                yield item.problem(path, f"on {server}, {data.refusal}", "E0331")
        if older := _unguarded(change, mirror.engine, list(found)):
            text = (
                f"mirror {name} may overwrite existing data on {' or '.join(older)}, where an "
                "older agent does not check the disk; upgrade first, unless the disks are blank"
            )
            yield Hold("unchecked-disks", f"resource/{name}", text)
        elif any(found.values()) and (effect := _first_copy(change, name, found)):
            yield item.problem(path, effect, "W0640")


def _unguarded(change: Change, engine: str, servers: list[str]) -> list[str]:
    """Return the servers whose agents would not check for existing data before overwriting it.

    With the built-in engine, one up-to-date agent protects both sides.
    """
    sessions = change.records.sessions
    # Both releases without the guard report this version.
    older = [one for one in servers if one in sessions and sessions[one].version == "0.1.0"]
    return older if engine == "drbd" or older == servers else []


def _mounts(specs: SpecSet, name: str, server: str, directory: str) -> bool:
    resource = specs.resources.get(name)
    if resource is None or server not in specs.eligible_servers(resource.spec.group):
        return False
    return any(use.name == directory for use in resource.spec.uses())


def _first_copy(change: Change, name: str, found: Mapping[str, ExistingData | None]) -> str:
    """Describe the initial synchronisation of a mirror with new disks.

    Return "" if both disks are blank.
    """
    known = {s: data for s, data in found.items() if data is not None and data.content is not None}
    used = {server: data for server, data in known.items() if data.content}
    shown = [f"{server} holds {data.content}" for server, data in used.items()]
    discard = f"clusterctl mirror discard {name} --server"
    if unknown := [server for server in found if server not in known]:
        text = f"the disk of {' and '.join(unknown)} could not be inspected"
        return "; ".join((*shown, f"{text}, and is overwritten only if it is blank or out of date"))
    records = change.records.mirrors
    mirrored = {server: data.mirror for server, data in used.items() if data.mirror in records}
    current = [server for server, former in mirrored.items() if server in records[former].servers]
    sources = current if mirrored else list(used)
    if not used:
        return _left_behind(change, name)
    if len(current) == 2 and len(set(mirrored.values())) == 1:
        return f"both sides keep the data of mirror {mirrored[current[0]]}; nothing is overwritten"
    if len(sources) != 1:
        how = f"{discard} SERVER" if len(used) == 2 else f"clusterctl mirror promote {name}"
        text = (
            f"nothing is overwritten, and the group stays down until you choose a side with: {how}"
        )
        return "; ".join((*shown, text))
    source, target = sources[0], next(server for server in found if server not in sources)
    if target not in used:
        text = f"the blank disk of {target} will be overwritten with the data of {source}"
    elif mirrored.get(target) == mirrored[source]:
        text = f"{target} is out of date and will be overwritten with the data of {source}"
    else:
        text = (
            f"{source} runs without a secondary, and {target} is overwritten only after: "
            f"{discard} {target}"
        )
    return "; ".join((*shown, text))


def _left_behind(change: Change, name: str) -> str:
    """Return a warning if a new, blank mirror replaces a removed mirror on other disks; else "".

    That happens when a search and replace changes both the mirror's name and its disk paths.
    """
    old, new = change.proposal.old, change.proposal.new
    gone = [
        one for one in change.records.mirrors if disks_in(old, one) and one not in new.resources
    ]
    kept = [disks_in(new, one) for one in new.resources] if gone else []
    if lost := sorted(one for one in gone if disks_in(old, one) not in kept):
        return f"both disks are blank, so {name} starts without the data of {', '.join(lost)}"
    return ""
