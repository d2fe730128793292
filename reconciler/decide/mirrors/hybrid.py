"""Hybrid disks: selects the one server in each server group that may use its shared disk.

On the primary side, the group's owner uses the disk. On the secondary side, the owner of a derived
group `<group>-standby` uses it. The secondary role is therefore granted and taken over like any
group: by a record with an epoch, bound to a session, and only with a proof that its last holder has
stopped.

Invariants: in each server group at most one server holds the disk, as owner of either group; the
epochs of both groups together only grow, so that the disk's reservation keys are ordered; the two
groups never have the same epoch.
"""

from collections.abc import Mapping
from dataclasses import replace

from reconciler.decide.keys import Keys
from reconciler.decide.mirrors.eligibility import highest_epoch
from reconciler.decide.pairing import Pairing
from reconciler.decide.records import Ownership, Phase
from reconciler.decide.servers.membership import same_sessions, unreadable
from reconciler.decide.servers.proofs import is_accepted, proof_of_stop
from reconciler.decide.snapshot import Snapshot, Specs
from specs.document import Metadata
from specs.group import FailoverSpec, Group
from specs.instances import is_instance, plain_name
from specs.resource import STANDBY_SUFFIX, Resource

TRIES_WINDOW_S = 60.0
"""The delay before a server on which the secondary failed is tried again."""

TRIES = 100


def with_standby_sides(specs: Specs) -> Specs:
    """Add a generated group `<group>-standby`, which runs the secondary, for each hybrid disk."""
    groups, resources = dict(specs.groups), dict(specs.resources)
    pairings: dict[str, Pairing] = {}
    for name, resource in specs.resources.items():
        main = specs.groups.get(resource.spec.group)
        following = resource.spec.following(name)
        if main is None or following is None:
            continue
        derived = _derived(resource.spec.group, main)
        sites = {
            site: specs.server_groups[site].spec.servers
            for site in main.spec.server_groups or ()
            if site in specs.server_groups
        }
        groups[derived.metadata.name] = derived
        part = Resource(metadata=Metadata(name=name + STANDBY_SUFFIX), spec=following)
        resources[part.metadata.name] = part
        pairings[resource.spec.group] = Pairing(derived.metadata.name, False, sites)
        pairings[derived.metadata.name] = Pairing(resource.spec.group, True, sites)
    if not pairings:
        return specs
    return replace(specs, groups=groups, resources=resources, pairings=pairings)


def _derived(name: str, main: Group) -> Group:
    failover = FailoverSpec(across_server_groups="any", max_failures=TRIES, window=TRIES_WINDOW_S)
    spec = main.spec.model_copy(
        update={
            "startup": "auto",
            "failover": failover,
            "exclusion": "none",
            "with_groups": (),
            "apart": (),
            "after": (),
            "stop_after": (),
            "failback": "manual",
            "final_action": "none",
        }
    )
    return Group(metadata=Metadata(name=name + STANDBY_SUFFIX), spec=spec)


def held_back(
    snapshot: Snapshot,
    group: str,
    server: str,
    owners: Mapping[str, str],
    *,
    by_operator: bool = False,
) -> str | None:
    """Explain why the server must not use its side of the group's hybrid disk.

    Return None if it may, or if the group has no hybrid disk. `owners` gives each group's owner
    after this decision. While there is no primary, an operator's request (`by_operator`) may use
    either side, to inspect it.
    """
    pairing = snapshot.specs.pairings.get(group)
    if pairing is None:
        return None
    keys, partner = Keys(snapshot.specs.cluster.metadata.name), pairing.partner
    if (problem := unreadable(snapshot, keys.group(partner), keys.release(partner))) is not None:
        return problem
    site = pairing.site_of(server)
    if site is None:
        return "the server is not in a server group that has the disk"
    other = owners.get(partner)
    if pairing.follows:
        free = by_operator and other is None
        return None if free else _why_not_secondary(snapshot, pairing, site, other)
    if other is None or other == server or pairing.site_of(other) != site:
        return None
    stored = snapshot.ownerships.get(partner)
    if stored is not None and stored.record.owner == other and is_over(snapshot, stored.record):
        return None
    return f"{other} already uses the disk of server group {site}"


def _why_not_secondary(
    snapshot: Snapshot, pairing: Pairing, site: str, serving: str | None
) -> str | None:
    """Explain why the secondary cannot run in server group `site`; None if it can.

    It cannot run on the side that is, or last was, the primary.
    """
    if serving is None:
        stored = snapshot.ownerships.get(pairing.partner)
        last = stored.record.previous_owner if stored else None
        if last is None:
            return f"group {pairing.partner} has never run"
        serving = last
    if pairing.site_of(serving) != site:
        return None
    return f"server group {site} is the primary of {pairing.partner}, so it cannot be secondary"


def is_over(snapshot: Snapshot, record: Ownership) -> bool:
    """Return whether the group's owner is proven stopped, by a kind of proof the group accepts."""
    proof, group = proof_of_stop(snapshot, record), snapshot.specs.groups.get(record.group)
    return proof is not None and group is not None and is_accepted(group.spec, proof)


def misplaced(snapshot: Snapshot, group: str, owner: str) -> str | None:
    """Explain why a hybrid disk's standby group must leave `owner`; None if it may stay.

    It must leave once the owner's side has become the primary. The move waits until the main group
    is online there or has stopped again, because the main group may need the standby group's data.
    """
    pairing = snapshot.specs.pairings.get(group)
    if pairing is None or not pairing.follows:
        return None
    stored = snapshot.ownerships.get(pairing.partner)
    serving = stored.record if stored else None
    if serving is None or serving.owner is None:
        return None
    site = pairing.site_of(owner)
    if pairing.site_of(serving.owner) != site:
        return None
    status = snapshot.group_status.get((serving.owner, pairing.partner))
    is_up = status is not None and status.epoch == serving.epoch and status.phase is Phase.ONLINE
    if not is_up and not is_over(snapshot, serving):
        return None
    return f"server group {site} is now the primary side of group {pairing.partner}"


def followed(snapshot: Snapshot, group: str) -> str:
    """Return the group from which this one was derived; "" for a user's group."""
    if is_instance(group):
        return plain_name(group)
    pairing = snapshot.specs.pairings.get(group)
    return pairing.partner if pairing is not None and pairing.follows else ""


def next_epoch(snapshot: Snapshot, group: str, last: int) -> int:
    """Return the epoch, above `last`, at which the group is next assigned to a server.

    For a hybrid disk, the primary group has even epochs and the derived group odd ones, each above
    all earlier epochs of both.
    """
    last = max(last, highest_epoch(snapshot, group))  # a mirror's engine refuses lower ones
    pairing = snapshot.specs.pairings.get(group)
    if pairing is None:
        return last + 1
    partner = snapshot.ownerships.get(pairing.partner)
    last = max(last, partner.record.epoch if partner else 0)
    return last + 1 + (last + 1 + pairing.follows) % 2


def partner_depends(snapshot: Snapshot, keys: Keys, group: str) -> tuple[tuple[str, int], ...]:
    """Return the (key, revision) pairs of the other group of a hybrid disk's pair.

    The transaction that grants `group` must check that these records are unchanged.
    """
    pairing = snapshot.specs.pairings.get(group)
    if pairing is None:
        return ()
    partner = pairing.partner
    owned, released = snapshot.ownerships.get(partner), snapshot.releases.get(partner)
    depends = [
        (keys.group(partner), owned.mod_revision if owned else 0),
        (keys.release(partner), released.mod_revision if released else 0),
    ]
    if owned is not None and owned.record.owner is not None:
        fence = snapshot.fences.get(owned.record.owner)
        depends.append((keys.fence(owned.record.owner), fence.mod_revision if fence else 0))
        depends.extend(same_sessions(snapshot, keys, owned.record.owner))
    return tuple(depends)
