"""Judges the servers' surveys of a group that may run outside the cluster's control.

Invariant: such a group gets an owner only after each of its servers has checked it for this very
request. A server that is silent, or cannot tell, may be running it.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from reconciler.decide.actions import Advice
from reconciler.decide.ownership.instance_needs import missing_partner
from reconciler.decide.ownership.placement import Placing, candidates
from reconciler.decide.ownership.relations import places_of
from reconciler.decide.ownership.withheld import withheld_for
from reconciler.decide.records import Operation, OperationKind
from reconciler.decide.records.surveys import FEATURE, Survey
from reconciler.decide.servers.membership import (
    Standing,
    boots_of,
    proven_off,
    session_of,
    standing,
)
from reconciler.decide.servers.other_managers import disarm_command
from reconciler.decide.servers.released import (
    awaits_surveys,
    has_deleted_parts,
    outside_on,
    surveyors,
)
from reconciler.decide.snapshot import Snapshot


@dataclass(frozen=True, slots=True)
class Assessment:
    """What the surveys of a group say about a request.

    `server` is where the group runs. `awaited` are the servers that have not answered yet.
    `managers` is kept apart from the `obstacles`, because a dry run expects another manager.
    `overridden` are the obstacles that `force` has set aside, and that still need a warning.
    """

    server: str = ""
    awaited: tuple[str, ...] = ()
    obstacles: tuple[Advice, ...] = ()
    managers: tuple[Advice, ...] = ()
    overridden: tuple[Advice, ...] = ()

    @property
    def refusal(self) -> Advice | None:
        found = (*self.obstacles, *self.managers)
        text = "; ".join(one.text for one in found)
        return Advice(text, found[0].next_command) if found else None

    @property
    def is_clear(self) -> bool:
        return not self.awaited and self.refusal is None


def needs_surveys(snapshot: Snapshot, operation: Operation) -> bool:
    """Return whether the operation would give an owner to a group that may already run."""
    scope, _, group = operation.target.partition("/")
    stored = snapshot.ownerships.get(group)
    if scope != "group" or group not in snapshot.specs.groups:
        return False
    if stored is not None and stored.record.owner is not None:
        return False
    is_outside = stored is not None and awaits_surveys(stored.record)
    return operation.kind is OperationKind.ADOPT or (
        operation.kind is OperationKind.START and is_outside
    )


def answers_to(snapshot: Snapshot, request: str, group: str) -> dict[str, Survey]:
    """Return the surveys for a request, by server. Those of other specs or boots do not count."""
    found = {}
    for server, stored in snapshot.surveys.items():
        survey, session = stored.record.answers.get(request), session_of(snapshot, server)
        is_current = session is not None and session.record.boot_id == stored.record.boot_id
        if survey is not None and is_current and survey.spec == snapshot.specs.digest_of(group):
            found[server] = survey
    return found


def assess(snapshot: Snapshot, operation: Operation) -> Assessment:
    """Judge an operation that `needs_surveys`."""
    group = operation.target.removeprefix("group/")
    answers = answers_to(snapshot, operation.id, group)
    if operation.kind is OperationKind.ADOPT:
        return assess_adoption(snapshot, group, answers, force=operation.even_unready)
    return _assess_start(snapshot, group, answers, is_confirmed=operation.even_unready)


def older_agents(snapshot: Snapshot) -> Advice | None:
    """Refuse while any agent is too old, because each of them may become the coordinator."""
    older = sorted(n for n, s in snapshot.sessions.items() if FEATURE not in s.record.features)
    text = f"the agent on {', '.join(older)} is too old to adopt or release; upgrade it first"
    return Advice(text, "clusterctl agent status") if older else None


def why_not_adoptable(snapshot: Snapshot, group: str) -> Iterator[Advice]:
    """Yield the reasons why the group can be neither adopted nor released, whatever runs."""
    specs, look = snapshot.specs, f"clusterctl describe group/{group}"
    if group in specs.cloned:
        yield Advice(f"group {group} has resources that run on every server", look)
        return
    if not specs.resources_of(group):
        yield Advice(f"group {group} has no resources", look)
    for name, resource in specs.resources_of(group).items():
        if reason := resource.spec.why_not_adoptable():
            yield Advice(f"{name}: {reason}", f"clusterctl describe resource/{name}")


def unchecked(snapshot: Snapshot, group: str, verb: str) -> Iterator[Advice]:
    """Yield a refusal for each resource of which no server can tell whether it runs."""
    for name, resource in snapshot.specs.resources_of(group).items():
        if not resource.spec.has_status_check:
            text = (
                f"{name} has no status script, so no server can tell whether it runs; add one, or "
                "vouch that it runs only beside the rest of its group"
            )
            yield Advice(text, f"clusterctl {verb} {group} --force")


def why_no_adoption(snapshot: Snapshot, group: str) -> tuple[Advice, ...]:
    """Return the obstacles to an adoption that are known without a survey."""
    stored = snapshot.ownerships.get(group)
    if stored is not None and stored.record.owner is not None:
        text = f"the cluster already manages group {group}, on {stored.record.owner}"
        return (Advice(text, f"clusterctl why group/{group}"),)
    general = filter(None, [older_agents(snapshot), _unsurveyed(snapshot, group)])
    return (*why_not_adoptable(snapshot, group), *general)


def _unsurveyed(snapshot: Snapshot, group: str) -> Advice | None:
    """Refuse to end a release while it has deleted resources, which no server can check."""
    stored, specs = snapshot.ownerships.get(group), snapshot.specs
    if stored is None or not has_deleted_parts(stored.record, specs.groups, specs.resources):
        return None
    names = ", ".join(sorted((stored.record.proven or {}).keys() - specs.resources.keys()))
    text = (
        f"{names} was released with group {group} and then deleted, so it may still run on "
        f"{outside_on(stored.record)}; apply it again, or forget it"
    )
    return Advice(text, f"clusterctl release {group} --forget")


def assess_adoption(
    snapshot: Snapshot, group: str, answers: Mapping[str, Survey], *, force: bool
) -> Assessment:
    """Return where the group runs, if all of it runs on one server that may keep it."""
    if known := why_no_adoption(snapshot, group):
        return Assessment(obstacles=known)
    servers = surveyors(snapshot, group)
    if (open_ := _incomplete(snapshot, group, servers, answers)) is not None:
        return open_
    compare = f"clusterctl adopt {group} --dry-run"
    hosts = _hosts(servers, answers)
    managers = tuple(_managers(group, servers, answers))
    if not hosts:
        nowhere = Advice(f"group {group} runs on no server", f"clusterctl start group/{group}")
        return Assessment(obstacles=(nowhere,), managers=managers)
    if len(hosts) > 1:
        text = f"group {group} runs on more than one server: {_listed(hosts)}"
        return Assessment(obstacles=(Advice(text, compare),), managers=managers)
    (server,) = hosts
    specified = snapshot.specs.resources_of(group)
    obstacles = [
        Advice(f"{name} on {server}: {difference}", compare)
        for name, found in answers[server].resources.items()
        if specified[name].spec.has_status_check
        for difference in (found.differences if found.runs else ("the resource does not run",))
    ]
    obstacles += () if force else unchecked(snapshot, group, "adopt")
    left = tuple(_left_elsewhere(snapshot, group, server))
    obstacles += () if force else left
    obstacles += _would_not_stay(snapshot, group, server)
    return Assessment(
        server, obstacles=tuple(obstacles), managers=managers, overridden=left if force else ()
    )


def _left_elsewhere(snapshot: Snapshot, group: str, server: str) -> Iterator[Advice]:
    """Yield a refusal for each withheld resource, because a survey can miss what is left of it."""
    stored, specified = snapshot.ownerships.get(group), snapshot.specs.resources_of(group)
    for each in withheld_for(snapshot, stored.record, server) if stored else ():
        if each.resource in specified:
            text = (
                f"{each.resource} may be partly active on {each.server}, which could not stop it; "
                "restart that server, or check that nothing of it runs there"
            )
            yield Advice(text, f"clusterctl adopt {group} --force")


def _assess_start(
    snapshot: Snapshot, group: str, answers: Mapping[str, Survey], *, is_confirmed: bool
) -> Assessment:
    """Allow the start of a group that others may run only if nothing of it runs any more.

    A fenced server may have been booted since, with the other manager instead of its agent. So an
    admin must have confirmed with this request that it is still off.
    """
    if (known := older_agents(snapshot) or _unsurveyed(snapshot, group)) is not None:
        return Assessment(obstacles=(known,))
    listed = surveyors(snapshot, group)
    servers = tuple(name for name in listed if not _is_off(snapshot, name))
    if (open_ := _incomplete(snapshot, group, servers, answers)) is not None:
        return open_
    hosts = _hosts(servers, answers)
    text = f"group {group} runs outside the cluster: {_listed(hosts)}; stop that, or adopt it"
    obstacles = (Advice(text, f"clusterctl adopt {group}"),) if hosts else ()
    if not hosts and not is_confirmed and (fenced := [n for n in listed if n not in servers]):
        text = (
            f"{', '.join(fenced)} was fenced, but may have been booted without its agent and be "
            f"running group {group}; start that agent, or check that the server is still off"
        )
        obstacles = (Advice(text, f"clusterctl start group/{group} --confirm-off"),)
    if not snapshot.ownerships[group].record.left_on:
        # An armed manager refuses the start anyway. One that cannot be read may be unrelated.
        return Assessment(obstacles=obstacles)
    return Assessment(obstacles=obstacles, managers=tuple(_managers(group, servers, answers)))


def _is_off(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server's last boot is proven ended, even if a later fence has failed."""
    is_gone = standing(snapshot, server) in (Standing.FENCED, Standing.OFFLINE)
    return is_gone and all(proven_off(snapshot, server, one) for one in boots_of(snapshot, server))


def _incomplete(
    snapshot: Snapshot, group: str, servers: tuple[str, ...], answers: Mapping[str, Survey]
) -> Assessment | None:
    """Return a refusal or a wait unless every server has given a definite answer."""
    here = (Standing.ONLINE, Standing.SUSPECT)
    if silent := [name for name in servers if standing(snapshot, name) not in here]:
        text = f"{', '.join(silent)} is not online, and may be running group {group}"
        return Assessment(obstacles=(Advice(text, "clusterctl agent status"),))
    if awaited := tuple(name for name in servers if name not in answers):
        return Assessment(awaited=awaited)
    unknown = tuple(
        Advice(
            f"it is unknown whether {name} runs on {server}: {found.detail}",
            f"clusterctl describe resource/{name}",
        )
        for server in servers
        for name, found in answers[server].resources.items()
        if found.runs is None
    )
    return Assessment(obstacles=unknown) if unknown else None


def unanswered(group: str, servers: tuple[str, ...]) -> Advice:
    text = f"{', '.join(servers)} did not report in time whether group {group} runs there"
    return Advice(text, "clusterctl agent status")


def _hosts(servers: tuple[str, ...], answers: Mapping[str, Survey]) -> dict[str, list[str]]:
    """Return the resources that run, by server."""
    found = {s: [n for n, one in answers[s].resources.items() if one.runs] for s in servers}
    return {server: names for server, names in found.items() if names}


def _listed(hosts: Mapping[str, list[str]]) -> str:
    return " and ".join(f"{', '.join(names)} on {server}" for server, names in hosts.items())


def _managers(
    group: str, servers: tuple[str, ...], answers: Mapping[str, Survey]
) -> Iterator[Advice]:
    for server in servers:
        for manager in answers[server].managers:
            text = f"{manager} is still active for group {group} on {server}"
            yield Advice(text, disarm_command(manager))


def _would_not_stay(snapshot: Snapshot, group: str, server: str) -> Iterator[Advice]:
    """Yield the rules that would stop or move the group right after its adoption."""
    edit, listed = f"clusterctl edit group/{group}", snapshot.specs.servers_of(group)
    # Other managers are reported apart, and from a fresher source.
    placing = Placing(places=places_of(snapshot), by_operator=True)
    ranked = candidates(replace(snapshot, readiness={}), group, placing)
    found = {one.server: one for one in ranked}
    if server not in found:
        yield Advice(f"{server} is not in the server list of group {group}", edit)
    elif not found[server].eligible:
        text = f"{server} cannot run group {group} ({found[server].reason})"
        yield Advice(text, f"clusterctl why group/{group}")
    elif snapshot.specs.groups[group].spec.failback == "auto" and server != listed[0]:
        text = f"with failback: auto, group {group} would move from {server} to {listed[0]} at once"
        yield Advice(text, f"clusterctl set group/{group} failback=manual")
    if (other := missing_partner(snapshot, group)) is not None:
        text = f"group {group} runs only while group {other} is online"
        yield Advice(text, f"clusterctl adopt {other}")
