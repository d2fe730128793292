"""Checks that each group accepts only safe proofs that its old owner has stopped."""

from collections.abc import Iterable, Iterator
from enum import Enum, auto

from specs.cluster import ClusterSpec
from specs.errors import SpecProblem
from specs.group import GroupSpec
from specs.instances import ONCE, PRIMARY_REPLICA
from specs.loading.yaml_text import Path
from specs.resource import Resource
from specs.spec_set import LoadedObject, ObjectRef, SpecSet

WATCHDOG = "watchdog: {timeout: 1s}"
BY_TIME = "proofs: [released, fenced, confirmed, expired]"
PAUSABLE = "a virtual machine's watchdog cannot prove that a group without a disk has stopped"
TWO_SERVERS = "with two servers, no watchdog can replace a fence device; add one, or a witness"
TIME_PROOFS = ("expired", "none")
_MAX_STEPS = 3


class Expiry(Enum):
    """The kinds of server from which a group accepts the proof `expired` (elapsed time alone)."""

    NEVER = auto()
    HARDWARE_WATCHDOG = auto()
    ANY_WATCHDOG = auto()


def expiry_of(spec: GroupSpec, resources: Iterable[Resource]) -> Expiry:
    """Return the kinds of failed server for which elapsed time alone permits a takeover."""
    parts = tuple(resources)
    if unguarded(parts):
        return Expiry.NEVER
    if "expired" in spec.proofs:
        return Expiry.ANY_WATCHDOG
    is_guarded = any(one.spec.refuses_old_writer for one in parts)
    is_implied = is_guarded and "proofs" not in spec.model_fields_set
    return Expiry.HARDWARE_WATCHDOG if is_implied else Expiry.NEVER


def survives_a_pause(resources: Iterable[Resource]) -> bool:
    """Return whether a group with these resources may accept `expired` from a virtual machine.

    A paused virtual machine resumes with all its programs still running. Only a disk resource can
    then reject the old owner's writes. `unguarded` lists the resources that would accept them.
    """
    return any(one.spec.is_disk for one in resources)


def _is_virtual(specs: SpecSet) -> bool:
    return specs.cluster is not None and specs.cluster.spec.timing.profile == "virtual"


def can_promise(cluster: ClusterSpec, expiry: Expiry) -> bool:
    """Return whether self-fencing can provide the proof `expired` in this cluster.

    For example, it cannot with `heartbeatNeighbours`, because no server then receives the
    heartbeats of a majority for long enough.
    """
    is_virtual = expiry is Expiry.HARDWARE_WATCHDOG and cluster.timing.profile == "virtual"
    return expiry is not Expiry.NEVER and not is_virtual and not cluster.heartbeat_neighbours


def needs_promise(spec: GroupSpec, expiry: Expiry) -> bool:
    """Return whether the proof `expired` relies on self-fencing, not just `onStoreLoss: stop`."""
    return expiry is Expiry.HARDWARE_WATCHDOG or spec.on_store_loss == "keep"


def advice_without_bmc(
    specs: SpecSet, server: str, *, hardware: bool = True, virtual: bool = False
) -> str:
    """Return advice on the spec changes that let `server` fail over without a fence device.

    Return "" if all its groups can already fail over. `hardware` is False if the server's watchdog
    is known to stop when the machine stops. `virtual` is True if the server is known to be a
    virtual machine.
    """
    if len(specs.servers) == 2:
        return TWO_SERVERS
    cluster, missing = specs.cluster.spec if specs.cluster else None, {}
    for name, group in sorted(specs.groups.items()):
        if server not in specs.eligible_servers(name) or "none" in group.spec.proofs:
            continue
        resources = specs.resources_of(name)
        if exposed := unguarded(resources):
            return f"{', '.join(exposed)} needs a fence device with its own power, such as a PDU"
        if (virtual or _is_virtual(specs)) and not survives_a_pause(resources):
            return PAUSABLE
        if specs.servers[server].spec.watchdog is None:
            missing[f"server/{server}"] = WATCHDOG
        expiry = expiry_of(group.spec, resources)
        if expiry is Expiry.ANY_WATCHDOG and not needs_promise(group.spec, expiry):
            continue
        is_enough = hardware or expiry is Expiry.ANY_WATCHDOG
        if cluster is not None and cluster.heartbeat_neighbours:
            missing[f"group/{name}"] = f"{{onStoreLoss: stop, {BY_TIME}}}"
        elif not is_enough or (cluster is not None and not can_promise(cluster, expiry)):
            missing[f"group/{name}"] = BY_TIME
    steps = [f"add {text} to {where}" for where, text in missing.items()]
    return "; ".join(steps[:_MAX_STEPS])


def groups_without_proof(specs: SpecSet) -> list[str]:
    """Return the groups that accept a takeover on a timeout, which a pair cannot offer."""
    groups = sorted(specs.groups.items())
    return [name for name, group in groups if set(group.spec.proofs) & set(TIME_PROOFS)]


def why_no_pair(specs: SpecSet) -> str:
    """Explain what in the specs keeps two servers from being a pair; "" if nothing does."""
    if witnesses := [name for name, one in sorted(specs.servers.items()) if one.spec.witness]:
        return f"{witnesses[0]} is a witness"
    if bare := [name for name, one in sorted(specs.servers.items()) if one.spec.fencing is None]:
        return f"{bare[0]} has no fence device"
    if groups := groups_without_proof(specs):
        return f"group {groups[0]} accepts the proof `expired` or `none`"
    return ""


def _has_one_writer(resource: Resource) -> bool:
    return resource.spec.one_writer and resource.spec.runs in (ONCE, PRIMARY_REPLICA)


def unguarded(resources: Iterable[Resource]) -> list[str]:
    """Return the resources that would accept the writes of a replaced owner."""
    return [
        one.metadata.name
        for one in resources
        if _has_one_writer(one) or ((mirror := one.spec.mirror()) and mirror.asynchronous)
    ]


def check_proofs(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield problems for groups that accept the proof `none`, or accept `expired` unsafely."""
    for name, group in specs.groups.items():
        item = specs.objects[ObjectRef("Group", name)]
        if "expired" in group.spec.proofs:
            yield from _check_proof_expired(specs, name, item, group.spec)
        if "none" in group.spec.proofs:
            yield from _check_proof_none(specs, name, item, group.spec)


def _check_proof_none(
    specs: SpecSet, name: str, item: LoadedObject, spec: GroupSpec
) -> Iterator[SpecProblem]:
    path: Path = ("spec", "proofs", spec.proofs.index("none"))
    exposed = [r.metadata.name for r in specs.resources_of(name) if _has_one_writer(r)]
    if exposed:
        message = f"'none' would let two servers write to {', '.join(exposed)} and damage the data"
        yield item.problem(path, message, "E0502")
    else:
        message = "with 'none', this group may run on two servers at once when the network is split"
        yield item.problem(path, message, "W0607")


def _with_instances(specs: SpecSet, servers: Iterable[str]) -> str:
    """Return a group with an instance, which runs on without the store, on one of the servers."""
    groups = {one.spec.group for one in specs.resources.values() if one.spec.runs != ONCE}
    known = sorted(groups & specs.groups.keys())
    return next((name for name in known if set(servers) & set(specs.eligible_servers(name))), "")


def _check_proof_expired(
    specs: SpecSet, name: str, item: LoadedObject, spec: GroupSpec
) -> Iterator[SpecProblem]:
    path: Path = ("spec", "proofs", spec.proofs.index("expired"))
    resources = specs.resources_of(name)
    if exposed := unguarded(resources):
        message = (
            f"proof 'expired' is not enough for {', '.join(exposed)}: only a proven "
            "stop keeps a second writer from damaging the data"
        )
        # Released versions accepted asynchronous mirrors under `stop`, and such specs stay valid.
        was_valid = spec.on_store_loss == "stop" and not any(r.spec.one_writer for r in resources)
        yield item.problem(path, message, "W0605" if was_valid else "E0502")
    if _is_virtual(specs) and not survives_a_pause(resources):
        yield item.problem(path, PAUSABLE, "W0605")
    if spec.on_store_loss == "keep" and specs.cluster and specs.cluster.spec.heartbeat_neighbours:
        message = "with heartbeatNeighbours, proof 'expired' needs onStoreLoss: stop"
        yield item.problem(path, message, "E0502")
    servers = specs.eligible_servers(name)
    if not needs_promise(spec, Expiry.ANY_WATCHDOG) and (other := _with_instances(specs, servers)):
        message = (
            f"with onStoreLoss: stop, proof 'expired' is not available from a server that runs an "
            f"instance of group {other}; use onStoreLoss: keep, or a fence device"
        )
        yield item.problem(path, message, "W0605")
    bare = [s for s in servers if specs.servers[s].spec.watchdog is None]
    if bare and len(bare) == len(servers):
        message = f"proof 'expired' needs a watchdog, but there is none on {', '.join(bare)}"
        yield item.problem(path, message, "E0502")
    elif bare:
        message = (
            f"no watchdog on {', '.join(bare)}: proof 'expired' will never be available for a "
            "failover from there"
        )
        yield item.problem(path, message, "W0605")
