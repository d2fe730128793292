"""Refuses changes that would make a mirror's existing data unusable.

Old and new mirrors are matched by their disks.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from clusterctl.planning.rules.engine_rules import engine_of
from clusterctl.planning.rules.existing_data import disks_in, found_on_servers
from clusterctl.planning.rules.rule import Change, Hold
from reconciler.decide.records import MirrorRecord
from specs.errors import SpecProblem
from specs.resource import Mirror
from specs.spec_set import ObjectRef
from specs.volume_layout import layout, move

Disks = Mapping[str, str]


@dataclass(frozen=True)
class _Former:
    """A mirror that has been in use. `spec` is None if it has been deleted since."""

    name: str
    record: MirrorRecord
    disks: Disks
    spec: Mirror | None


def check_lineage(change: Change) -> Iterator[SpecProblem | Hold]:
    """Yield each changed mirror's conflicts with earlier mirrors that used its disks or name."""
    proposal = change.proposal
    formers = [_former(change, name) for name in sorted(change.records.mirrors)]
    for name, resource in proposal.new.resources.items() if formers else ():
        mirror, disks = resource.spec.mirror(), disks_in(proposal.new, name)
        if mirror is None or not disks or not proposal.affects(name):
            continue
        item, path = proposal.new.objects[ObjectRef("Resource", name)], resource.spec.uses()[0].path
        found = found_on_servers(change, resource).values()
        is_erased = all(one and one.content is not None and not one.mirror for one in found)
        for former in formers:
            kept = _kept(change, former, disks)
            if former.name == name and (text := _abandons(change, former, kept, mirror)):
                yield item.problem(path, text, "E0330")
            elif former.name == name and not former.disks and any(o and o.mirror for o in found):
                text = (
                    f"{name} has the name of a deleted mirror whose disks were not recorded by "
                    "the older version; unless these are the same disks, use a new name and "
                    "metadataFile"
                )
                yield Hold("unknown-disks", f"resource/{name}", text)
            elif not kept or (former.spec is None and is_erased):
                continue
            elif former.name != name and not mirror.two_servers:
                text = f"these disks belong to {former.name}, and a hybrid disk cannot be renamed"
                text += ": keep its name, or erase both disks after deleting it"
                yield item.problem(path, text, "E0330" if former.spec else "W0640")
            elif problem := _mismatch(change, former, name, mirror):
                yield item.problem(path, *problem)
            elif former.spec and (text := _unsafe_step(change, former, name, kept)):
                yield item.problem(path, text, "E0330")


def _former(change: Change, name: str) -> _Former:
    old, record = change.proposal.old, change.records.mirrors[name]
    spec = old.resources[name].spec.mirror() if name in old.resources else None
    return _Former(name, record, record.disks or disks_in(old, name), spec)


def _kept(change: Change, former: _Former, disks: Disks) -> set[str]:
    """Return the sides that keep their disk, possibly under another name of the same device."""
    kept = set()
    for side, path in former.disks.items():
        facts = change.records.server_facts.get(side)
        device = facts.storage.device(path) if facts and facts.storage else None
        if disks.get(side) in (device.names if device else (path,)):
            kept.add(side)
    return kept


def _abandons(change: Change, former: _Former, kept: set[str], mirror: Mirror) -> str:
    """Return an error message if the change drops every disk with the mirror's current data.

    Otherwise return "".
    """
    new, holders = change.proposal.new, former.record.servers
    if kept.intersection(holders) or not former.disks:
        return ""
    if mirror.two_servers:
        is_renamed = any(disks_in(new, other) == former.disks for other in new.resources)
        is_unchanged = disks_in(new, former.name) == disks_in(change.proposal.old, former.name)
        if former.spec is None or is_unchanged:
            return ""
        if is_renamed:
            return _needs_upgrade(change, former, set(former.disks), must_report=True)
    where = " and ".join(f"{former.disks.get(side, 'the disk')} of {side}" for side in holders)
    return (
        f"the current data of {former.name} is only on {where}, which it would no longer use: "
        "replace one side at a time while the other one has all data, or use a new name"
    )


def _mismatch(change: Change, former: _Former, name: str, now: Mirror) -> tuple[str, str] | None:
    """Return (text, code) if the new spec could not read the former mirror's data or metadata."""
    was, old = former.spec, change.proposal.old
    if was is not None and was.two_servers != now.two_servers:
        return f"{former.name} cannot change between mirror-disk and hybrid-disk", "E0330"
    engine = engine_of(former.name, old, change.records.mirrors)
    is_change = former.name != name or (was is not None and was.engine != now.engine)
    if is_change and engine not in (None, now.engine):
        text = f"these disks were mirrored as {former.name} with another engine"
        return f"{text}; set `engine: {engine}`, or use other disks", "E0319"
    if was is not None and was.metadata != now.metadata:
        return f"the metadata of {former.name} cannot be moved: keep its metadataFile", "E0330"
    if moved := move(was.volumes if was else layout(former.record.volumes or ()), now.volumes):
        return f"these disks hold the data of {former.name}: {moved.text}", "E0315"
    if was is not None and former.name != name and now.engine == "drbd" and now.size > was.size:
        return "a mirror with engine: drbd cannot grow yet", "E0316"
    return None


def _unsafe_step(change: Change, former: _Former, name: str, kept: set[str]) -> str:
    replaced = set(former.disks) - kept
    if former.name == name:
        staying = replaced.intersection(disks_in(change.proposal.new, name))
        return (
            _needs_upgrade(change, former, staying)
            if former.spec and former.spec.two_servers
            else ""
        )
    if former.name in change.proposal.new.resources and not kept.intersection(
        former.record.servers
    ):
        return ""  # a disk that the other mirror has given up
    if replaced:
        return (
            f"{former.name} would get both a new name and a new disk: "
            "apply these two changes separately"
        )
    silent = [side for side in former.record.servers if side not in change.records.sessions]
    if silent:
        return f"{former.name} cannot be renamed while {silent[0]}, which has its data, is offline"
    return _needs_upgrade(change, former, kept)


def _needs_upgrade(
    change: Change, former: _Former, servers: set[str], *, must_report: bool = False
) -> str:
    """Return an error message if a server's agent is too old for this mirror change; else "".

    Older agents find the metadata by the mirror's name, and would use the wrong disk.
    """
    for server in sorted(servers):
        status = change.records.mirror_status.get((server, former.name))
        if status.disk is None if status is not None else must_report:
            return (
                f"the agent of {server} does not identify the disk of {former.name} yet: upgrade "
                "and start it before the mirror gets another name or disk"
            )
    return ""
