"""Refuses changes after which the cluster would lose track of a primary it did not promote.

It knows of one only by a mark with the resource's name, which only a listed server can resolve.
"""

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.rules.rule import Change
from clusterctl.views.stored import StoredRecords
from reconciler.decide.roles.by_hand import probe_mark, switchover_mark
from reconciler.decide.roles.first_primary import found_mark, is_found
from reconciler.decide.roles.unchecked import unchecked_mark
from reconciler.decide.servers.first_start import awaits_promotion
from reconciler.decide.servers.released import last_boots
from specs.instances import PRIMARY_REPLICA, instance_name
from specs.spec_set import SpecSet


def refuse_forgetting_promotions(change: Change) -> None:
    """Raise `Failure` (5) if a marked server leaves the group, or a name changes or is reused."""
    proposal, records = change.proposal, change.records
    old, new = _servers(proposal.old), _servers(proposal.new)
    for resource, servers in sorted(old.items()):
        is_deleted = resource not in new and new.keys() <= old.keys()
        if not is_deleted:
            _refuse_restored(change, resource)
        for server in sorted(servers - new.get(resource, set())):
            if not is_deleted:
                _refuse_marked(
                    records, server, resource, proposal.old.resources[resource].spec.group
                )
            if server not in proposal.new.servers or server not in records.sessions:
                _refuse_unfenced(records, server, resource)  # no agent will stop its instance
    for resource in sorted(new.keys() - old.keys()):
        group = proposal.new.resources[resource].spec.group
        if _may_have_run_without_roles(change, resource, group):
            text = (
                f"refused: {resource} may have run without roles, so an empty replica could be "
                "promoted; stop the group, remove the resource, start a primary by hand on the "
                "server with the newest data, and add the resource under a new name"
            )
            raise Failure(text, ExitCode.REFUSED, f"clusterctl stop group/{group}")


def _may_have_run_without_roles(change: Change, resource: str, group: str) -> bool:
    records, old = change.records, change.proposal.old
    before = old.resources.get(resource)
    if before and (former := records.groups.get(before.spec.group)) and former.epoch:
        return True
    if (owned := records.groups.get(group)) is None:
        return False
    had_instances = any(instance_name(group, one) in records.groups for one in old.servers)
    if had_instances and not owned.owner:
        return False  # a deleted resource with instances returns, as in a rollback
    status = records.group_status.get((owned.owner or "", group))
    return resource in (owned.proven or {}) or bool(status and resource in status.proven)


def _refuse_restored(change: Change, resource: str) -> None:
    """Raise `Failure` (5) if a rename would drop the mark that makes an admin choose."""
    group = change.proposal.old.resources[resource].spec.group
    new, owned = change.proposal.new.resources.get(resource), change.records.groups.get(group)
    if owned is None or (new is not None and new.spec.group == group):
        return
    status = change.records.group_status.get((owned.owner or "", group))
    if awaits_promotion(owned, status, resource):
        text = (
            f"refused: the restored store does not know the last primary of {resource}; keep its "
            f"name and its group until group {group} has started"
        )
        raise Failure(text, ExitCode.REFUSED, f"clusterctl why group/{group}")


def _refuse_marked(records: StoredRecords, server: str, resource: str, group: str) -> None:
    attributes = records.attributes.get(server)
    if attributes is not None and is_found(attributes.kept.get(found_mark(resource))):
        text = (
            f"refused: {server} may have the only data of {resource}; keep its name and its "
            f"servers until group {group} has started"
        )
        raise Failure(text, ExitCode.REFUSED, f"clusterctl why group/{group}")
    if _has_any(records, server, unchecked_mark(resource), switchover_mark(resource)):
        text = (
            f"refused: {resource} may have been promoted by hand on {server}; keep its "
            f"name and its servers until group {group} runs outside maintenance mode"
        )
        raise Failure(text, ExitCode.REFUSED, f"clusterctl why group/{group}")


def _refuse_unfenced(records: StoredRecords, server: str, resource: str) -> None:
    """Raise `Failure` (5) if the server may run a primary that the cluster has not promoted."""
    marks = unchecked_mark(resource), switchover_mark(resource), probe_mark(resource)
    if not _has_any(records, server, *marks):
        return
    fence = records.fences.get(server)
    boots = last_boots(records.identities.get(server), records.server_readiness.get(server))
    if fence is None or not fence.proves_off or not all(map(fence.proof_for, boots)):
        text = (
            f"refused: {server} may run a primary that was promoted by hand; end maintenance "
            "mode with its agent running, or fence it"
        )
        raise Failure(text, ExitCode.REFUSED, f"clusterctl get server/{server}")


def _has_any(records: StoredRecords, server: str, *marks: str) -> bool:
    attributes = records.attributes.get(server)
    return attributes is not None and not attributes.kept.keys().isdisjoint(marks)


def _servers(specs: SpecSet) -> dict[str, set[str]]:
    """Map each resource with one primary to the servers that have an instance of it."""
    return {
        name: set(specs.eligible_servers(resource.spec.group))
        for name, resource in specs.resources.items()
        if resource.spec.runs == PRIMARY_REPLICA and resource.spec.group in specs.groups
    }
