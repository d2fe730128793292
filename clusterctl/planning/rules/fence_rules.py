"""Finds fence devices that would power off the wrong server, or could not prove that the right one
is off.

`apply` and `diff` check the Servers that would change, `doctor` checks all of them.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from clusterctl.planning.changes import Proposal
from clusterctl.views.stored import StoredRecords
from reconciler.decide.device_identity import typed_guid, typed_guids
from reconciler.decide.fencing.identities import is_its_own
from reconciler.decide.records import FencingTest, Identity
from reconciler.decide.servers import promises
from reconciler.plugin import FenceType
from specs.catalogue import TypeCatalogue
from specs.errors import SpecErrors, SpecProblem
from specs.guid import digits, same_guid, says_nothing
from specs.loading.yaml_text import Path
from specs.rules.check import errors_of
from specs.rules.proof_rules import advice_without_bmc
from specs.spec_set import ObjectRef, SpecSet

LEVELS: Path = ("spec", "fencing", "levels")


@dataclass(frozen=True, slots=True)
class Mistake:
    """A mistake in a server's fence level, with the path of the wrong field."""

    server: str
    path: Path
    text: str


@dataclass(frozen=True, slots=True)
class Doubt:
    """The reason why a fence device's "already off" answer cannot be trusted, and the remedy."""

    reason: str
    next_command: str


def check_fences(
    proposal: Proposal, records: StoredRecords, types: TypeCatalogue
) -> tuple[SpecProblem, ...]:
    """Return the fencing warnings for the Servers that an apply would change.

    Raises `SpecErrors` if there are errors. Unchanged Servers are not checked, even if they were
    stored before this rule existed.
    """
    specs, found = proposal.new, list[SpecProblem]()
    changed = [name for name in specs.servers if f"Server/{name}" in proposal.texts]
    for mistake in mistakes(specs, records, types, changed):
        item = specs.objects[ObjectRef("Server", mistake.server)]
        found.append(item.problem(mistake.path, mistake.text, "E0318"))
    for name in changed:
        item = specs.objects[ObjectRef("Server", name)]
        if powerless := without_a_switch(specs, types, name):
            found.append(item.problem(LEVELS, powerless, "W0617", at="key"))
        elif doubt := doubt_of(specs, records, types, name, _unchanged(proposal, types, name)):
            text = f"if {name} is found already powered off, its groups wait for an operator: "
            text += f"{doubt.reason}; next: {doubt.next_command}"
            found.append(item.problem(LEVELS, text, "W0616", at="key"))
    found.sort(key=lambda p: (p.file, p.line, p.column, p.path, p.code, p.message))
    if errors := errors_of(found):
        raise SpecErrors(*errors)
    return tuple(found)


def mistakes(
    specs: SpecSet,
    records: StoredRecords,
    types: TypeCatalogue,
    changed: Collection[str] | None = None,
) -> Iterator[Mistake]:
    """Yield fence levels that point at another server, or share a power switch with one.

    With `changed`, yield only the mistakes that involve one of those servers, and attribute each
    mistake to that server.
    """
    devices = {name: devices_of(specs, types, name) for name in specs.servers}
    names = sorted(specs.servers)
    marks = {name: _marks(specs, records, devices[name], name) for name in names}
    bearers: dict[str, list[str]] = {}
    for name in names:
        for mark in marks[name]:
            bearers.setdefault(mark, []).append(name)
    for name in names if changed is None else sorted(changed):
        for number, device in enumerate(devices[name]):
            if device is not None and (wrong := device.mistake(name)) is not None:
                yield Mistake(name, (*LEVELS, number, wrong[0]), wrong[1])
        for other in sorted({one for mark in marks[name] for one in bearers[mark]}):
            is_told_there = changed is None or other in changed
            if other == name or (is_told_there and other > name):
                continue
            yield from _in_common(specs, records, devices, name, other)


def _marks(
    specs: SpecSet, records: StoredRecords, devices: tuple[FenceType | None, ...], name: str
) -> set[str]:
    """Return the identifiers by which fence devices are compared: an outlet, or a GUID's digits."""
    uuid = records.identities.get(name, Identity(server=name)).uuid
    guids = {
        "".join(sorted(digits(one))) for one in (*typed_guids(specs.servers[name]), uuid) if one
    }
    return guids.union(*(device.outlets() for device in devices if device))


def _in_common(
    specs: SpecSet,
    records: StoredRecords,
    devices: Mapping[str, tuple[FenceType | None, ...]],
    name: str,
    other: str,
) -> Iterator[Mistake]:
    item = specs.objects[ObjectRef("Server", other)]
    where = f"server/{other} ({item.source}:{item.line})"
    theirs = frozenset[str]().union(*(d.outlets() for d in devices[other] if d))
    uuid = records.identities.get(other, Identity(server=other)).uuid
    fencing = specs.servers[name].spec.fencing
    for number, device in enumerate(devices[name]):
        if device is not None and (common := sorted(device.outlets() & theirs)):
            text = f"{common[0]} is also used by {where}: fencing one server would power off both"
            yield Mistake(name, (*LEVELS, number), text)
        guid = typed_guid(fencing.levels[number]) if fencing else None
        guids = (*typed_guids(specs.servers[other]), uuid)
        if guid is not None and any(same_guid(guid, each) for each in guids if each):
            text = f"{where} has the same GUID, so it identifies neither server"
            yield Mistake(name, (*LEVELS, number, "guid"), text)


def devices_of(specs: SpecSet, types: TypeCatalogue, name: str) -> tuple[FenceType | None, ...]:
    """Return the settings of a server's fence levels; None for a type that is not installed
    here."""
    fencing = specs.servers[name].spec.fencing
    found = []
    for level in fencing.levels if fencing else ():
        model = types.fence_model(str(level.get("type")))
        made = model.model_validate(dict(level)) if model else None
        found.append(made if isinstance(made, FenceType) else None)
    return tuple(found)


def without_a_switch(specs: SpecSet, types: TypeCatalogue, name: str) -> str:
    """Explain why nothing can power off this server; "" if a level can, or if there are no
    levels."""
    devices = devices_of(specs, types, name)
    if not devices or not all(
        device is not None and device.spares_the_server for device in devices
    ):
        return ""
    fencing = specs.servers[name].spec.fencing
    programs = [str(x.get("program") or x.get("type")) for x in fencing.levels] if fencing else []
    return (
        f"{', '.join(programs)} can only isolate {name}, not power it off, so its groups wait for "
        "an operator; add the fence agent of its BMC, PDU, hypervisor or cloud"
    )


def dies_with_its_fencing(specs: SpecSet, types: TypeCatalogue, name: str) -> bool:
    """Return whether the server's fence devices all lose power together with the server."""
    devices = devices_of(specs, types, name)
    return bool(devices) and all(one is not None and one.dies_with_the_server for one in devices)


def advice_without_fence(specs: SpecSet, records: StoredRecords, name: str) -> str:
    """Return advice on how to let the server's groups fail over without a fence device.

    Return "" if they already can. Unlike the check in `apply`, this also uses what the running
    agent has reported and promised.
    """
    session, promise = records.sessions.get(name), records.promises.get(name)
    if session is None:
        return advice_without_bmc(specs, name)
    if promise is not None and promise.boot_id != session.boot_id:
        promise = None
    groups = [g.spec for n, g in specs.groups.items() if name in specs.eligible_servers(n)]
    timed = [group for group in groups if "none" not in group.proofs]
    identity = records.identities.get(name)
    if advice := advice_without_bmc(specs, name, virtual=bool(identity and identity.virtual)):
        return advice
    if timed and not session.watchdog_s:
        return "its watchdog is not armed"
    if all(group.on_store_loss == "stop" and "expired" in group.proofs for group in timed):
        may_be_virtual = promises.FEATURE not in session.features  # older agents do not say
        is_blocked = may_be_virtual and advice_without_bmc(specs, name, virtual=True)
        return "upgrade its agent" if is_blocked else ""
    if advice := advice_without_bmc(specs, name, hardware=bool(promise and promise.hardware)):
        is_older = promises.FEATURE not in session.features
        return "upgrade its agent" if is_older else f"no hardware watchdog was found: {advice}"
    return "" if promise is not None else "upgrade its agent"


def doubt_of(
    specs: SpecSet,
    records: StoredRecords,
    types: TypeCatalogue,
    name: str,
    tested: Collection[int] | None = None,
) -> Doubt | None:
    """Explain why none of the server's fence levels could prove that it is off.

    Return None if a level can, or if no self-test has checked this. `tested` lists the levels whose
    self-test results apply to the currently configured device.
    """
    fencing, doubts = specs.servers[name].spec.fencing, list[Doubt]()
    for number, device in enumerate(devices_of(specs, types, name)):
        level = fencing.levels[number] if fencing else {}
        if device is None or (device.tells_whose and typed_guid(level) is not None):
            return None
        if not device.tells_whose:
            program = level.get("program") or level.get("type")
            text = f"{program} cannot tell which server it powers off"
            doubts.append(Doubt(text, "add an ipmi or redfish fence level, which can"))
            continue
        test = _newest_test(records, name, number) if tested is None or number in tested else None
        found = _doubt_of_bmc(records, name, ", ".join(sorted(device.outlets())), test)
        if found is None:
            return None
        doubts.append(found)
    return doubts[0] if doubts else None


def _doubt_of_bmc(
    records: StoredRecords, name: str, outlets: str, test: FencingTest | None
) -> Doubt | None:
    identity = records.identities.get(name, Identity(server=name))
    device, drill = identity.device(outlets), f"clusterctl fence drill {name}"
    look = f"correct its address in server/{name}"
    if device is not None and device.belongs_to:
        return Doubt(f"{outlets} belongs to {device.belongs_to}", look)
    if device is not None and device.read_off:
        return Doubt(
            f"{outlets} reported power off while {name} was running",
            f"clusterctl fence test {name}",
        )
    if device is not None or test is None or not test.ok:
        return None  # known, or not known yet; a test that fails is reported as such
    if test.guid is None or says_nothing(test.guid):
        return Doubt(f"{outlets} reports no GUID", "update its firmware")
    if not identity.uuid or says_nothing(identity.uuid):
        return Doubt(
            f"the firmware of {name} reports no UUID", f"set guid: {test.guid} in this fence level"
        )
    if is_its_own(identity, test.guid):
        return None
    text = f"{outlets} reports GUID {test.guid}, but the firmware of {name} reports {identity.uuid}"
    return Doubt(text, f"{drill}, or set guid: {test.guid} in this level")


def _newest_test(records: StoredRecords, server: str, level: int) -> FencingTest | None:
    """Return the newest self-test of this level, made by any server."""
    tests = (test for _, test in records.tests_of.get(server, ()) if test.level == level)
    return max(tests, key=lambda test: test.at_wall, default=None)


def _unchanged(proposal: Proposal, types: TypeCatalogue, name: str) -> frozenset[int]:
    """Return the numbers of the fence levels whose device the proposal leaves as it was tested."""
    if name not in proposal.old.servers:
        return frozenset()
    before, after = (devices_of(s, types, name) for s in (proposal.old, proposal.new))
    return frozenset(
        number
        for number, (old, new) in enumerate(zip(before, after, strict=False))
        if old is not None and new is not None and old.outlets() == new.outlets()
    )
