"""Handles cordoned servers, which are drained by an operator or shutting down gracefully.

A cordon is kept in the store, not in specs, and ends in one of three ways: by `undrain`, by a
reboot if it applies to one boot only, or by expiry (`maintenance.way_back`).
"""

from collections.abc import Sequence

from reconciler.decide.actions import Write
from reconciler.decide.keys import Keys
from reconciler.decide.records import Cordon, Operation, Requester, Wanted
from reconciler.decide.records.maintenance import CLUSTER, ProcedureKind, drain_end_words
from reconciler.decide.servers.membership import (
    Standing,
    owned_by,
    proven_off,
    same_sessions,
    session_of,
    standing,
    unreadable,
)
from reconciler.decide.snapshot import Snapshot
from specs.instances import group_in_words, is_instance, plain_name


def cordon_of(snapshot: Snapshot, server: str) -> Cordon | None:
    """Return the record that currently marks the server as drained or shutting down, or None."""
    stored = snapshot.cordons.get(server)
    if stored is None or _is_over(snapshot, stored.record):
        return None
    return stored.record


def _is_over(snapshot: Snapshot, cordon: Cordon) -> bool:
    """Return whether the drain was to last until the next reboot, and the server has rebooted."""
    session = snapshot.sessions.get(cordon.server)
    newer = session is not None and session.record.boot_id != cordon.boot_id
    return bool(cordon.boot_id) and newer


def is_leaving(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server is shutting down gracefully.

    Such a server is not fenced when its heartbeats stop, provided that it owns no groups.
    """
    cordon = cordon_of(snapshot, server)
    if cordon is None or not cordon.ending_boot:
        return False
    if (session := snapshot.sessions.get(server)) is not None:
        return session.record.boot_id == cordon.ending_boot
    # A drained server keeps its cordon across boots, and a later boot may have crashed.
    boots = {stored.record.boot_id for stored in owned_by(snapshot).get(server, {}).values()}
    if not boots and (report := snapshot.readiness.get(server)) is not None:
        boots = {report.boot_id}
    return not boots or cordon.ending_boot in boots


def takes_back(snapshot: Snapshot, server: str, group: str) -> bool:
    """Return whether a drained server gets back a group that it has just released.

    That happens if no other available server has all data of one of the group's mirrors. Only a
    primary can send the missing data, so the group would otherwise stay down. The group moves away
    again once the data is copied. Colocated groups return with it.
    """
    stored, release = snapshot.ownerships.get(group), snapshot.releases.get(group)
    if stored is None or release is None or group not in snapshot.specs.groups:
        return False
    record = stored.record
    if (record.owner, record.epoch, record.wanted) != (server, release.record.epoch, Wanted.ONLINE):
        return False
    if cordon_of(snapshot, server) is None or is_leaving(snapshot, server):
        return False
    names = snapshot.specs.resources_of(group)
    if any(_has_last_copy(snapshot, server, name) for name in names):
        return True
    return _is_stranded(snapshot, server, snapshot.specs.relations.leader.get(group, ""))


def _has_last_copy(snapshot: Snapshot, server: str, name: str) -> bool:
    """Return whether this server has the mirror's current data, and no available server does."""
    spec, copies = snapshot.specs.resources[name].spec, snapshot.mirrors.get(name)
    if copies is None or spec.side_of("", ()) is None:
        return False
    holders = set(copies.record.servers)
    if spec.mirrored_groups():  # The side of a hybrid disk is a server group.
        sites = snapshot.specs.server_groups
        holders = {one for side in holders if side in sites for one in sites[side].spec.servers}
    return server in holders and not any(
        standing(snapshot, one) is Standing.ONLINE and cordon_of(snapshot, one) is None
        for one in holders
    )


def _is_stranded(snapshot: Snapshot, server: str, group: str) -> bool:
    """Return whether the group stays on this drained server because no other can take it."""
    stored, verdict = snapshot.ownerships.get(group), snapshot.verdicts.get(group)
    if stored is None or verdict is None:
        return False
    return stored.record.owner == server and not stored.record.releasing and verdict.record.stranded


def groups_on(snapshot: Snapshot, server: str) -> list[str]:
    """Return the groups that this server owns and has not released, or is going to get back."""
    found = []
    for name, stored in sorted(snapshot.ownerships.items()):
        release = snapshot.releases.get(name)
        gone = release is not None and release.record.epoch == stored.record.epoch
        if stored.record.owner == server and (not gone or takes_back(snapshot, server, name)):
            found.append(name)
    return found


def own_groups_on(snapshot: Snapshot, server: str) -> tuple[str, ...]:
    """Return `groups_on` without the instances that every server has."""
    return tuple(name for name in groups_on(snapshot, server) if not is_instance(name))


def in_words(groups: Sequence[str]) -> str:
    """List a server's groups for a message. An instance is named only without its group."""
    named = (name for name in groups if not is_instance(name) or plain_name(name) not in groups)
    return ", ".join(group_in_words(name) if is_instance(name) else name for name in named)


def plan_cordon(snapshot: Snapshot, keys: Keys, operation: Operation) -> Write | None:
    """Return the write that marks the server as drained, unless that is already stored."""
    server = operation.target.removeprefix("server/")
    stored = snapshot.cordons.get(server)
    wanted = operation.boot_id or ""
    if unreadable(snapshot, keys.cordon(server)) is not None:
        return None
    record = Cordon(
        server=server,
        boot_id=wanted,
        who=operation.who,
        requester=operation.requester,
        why=operation.why,
        since_wall=snapshot.wall,
        groups=own_groups_on(snapshot, server),
        until_wall=snapshot.wall + operation.for_s if operation.for_s else 0.0,
        move_back=operation.move_back,
    )
    if stored is not None:
        record = _joined(stored.record, record)
        if record == stored.record:
            return None
    return Write(keys.cordon(server), record, stored.mod_revision if stored else 0)


def _joined(there: Cordon, new: Cordon) -> Cordon:
    """Merge a server's existing cordon record (`there`) with a `new` one.

    A drained server that shuts down stays drained after the reboot, and the shutdown is not treated
    as a crash. If both records are drains, `new` determines when and how the drain ends.
    """
    if not there.boot_id and not new.boot_id:
        end = {"until_wall": new.until_wall, "move_back": new.move_back, "procedure": ""}
        return there.model_copy(update=end)
    if not there.boot_id:
        return there.model_copy(update={"last_boot": new.boot_id})
    if not new.boot_id:
        return new.model_copy(update={"last_boot": there.boot_id})
    if there.boot_id != new.boot_id:
        return new
    if there.requester is Requester.FINAL_ACTION and new.requester is not Requester.FINAL_ACTION:
        return there.model_copy(update={"last_boot": new.boot_id})
    return there


def is_shutdown(cordon: Cordon) -> bool:
    """Return whether a shutdown of the machine began this boot's drain, or has joined it."""
    return cordon.requester is not Requester.FINAL_ACTION or bool(cordon.last_boot)


def _is_dead_instance(snapshot: Snapshot, name: str) -> bool:
    """Return whether this is the instance of a fenced server, which no other server takes over."""
    record = snapshot.ownerships[name].record
    return is_instance(name) and proven_off(snapshot, record.owner or "", record.boot_id)


def drain_result(snapshot: Snapshot, server: str) -> tuple[bool, str] | None:
    """Return the result of the server's drain as (ok, message); None while it is in progress."""
    left = [name for name in groups_on(snapshot, server) if not _is_dead_instance(snapshot, name)]
    session = session_of(snapshot, server)
    if not left:
        cordon = cordon_of(snapshot, server)
        end = drain_end_words(cordon) if cordon else ""
        return True, f"{server} runs no groups and accepts no new ones{end}"
    if session is None:
        return False, f"{server} has no store session and still owns {in_words(left)}"
    verdicts = [snapshot.verdicts.get(name) for name in left]
    stuck = [v.record.group for v in verdicts if v is not None and v.record.stranded]
    # A shutdown stops stranded groups, too; their verdicts are left from an earlier drain.
    if stuck and len(stuck) == len(left) and not is_leaving(snapshot, server):
        names = ", ".join(dict.fromkeys(map(plain_name, stuck)))
        text = f"{server} accepts no new groups, but still runs {names}"
        return False, f"{text}: no other server can take over"
    return None


def end_of_cordons(snapshot: Snapshot, keys: Keys) -> list[Write]:
    """Return writes that delete the drain records of rebooted and of removed servers."""
    return [
        Write(
            keys.cordon(name),
            None,
            stored.mod_revision,
            depends=same_sessions(snapshot, keys, name),
        )
        for name, stored in sorted(snapshot.cordons.items())
        if _is_over(snapshot, stored.record) or name not in snapshot.specs.servers
    ]


def plan_undrain(snapshot: Snapshot, keys: Keys, operation: Operation) -> tuple[Write | None, str]:
    """Return the write that ends a drain, and its message.

    If groups are to move back, the drain is marked as expired, which triggers the move-back. A
    request with a boot id withdraws only that boot's shutdown, and leaves an operator's drain. A
    final action withdraws only itself.
    """
    server = operation.target.removeprefix("server/")
    stored = snapshot.cordons.get(server)
    if stored is None:
        return None, f"{server} was not drained"
    cordon, text = stored.record, f"{server} accepts groups again"
    if operation.boot_id and cordon.boot_id != operation.boot_id:
        stays = cordon.model_copy(update={"last_boot": ""})
        is_leaving_now = cordon.last_boot == operation.boot_id
        change = Write(keys.cordon(server), stays, stored.mod_revision) if is_leaving_now else None
        return change, f"{server} stays drained"
    if operation.requester is Requester.FINAL_ACTION and is_shutdown(cordon):
        return None, f"{server} stays drained"
    if not (cordon.groups and (operation.move_back or cordon.move_back)):
        return Write(keys.cordon(server), None, stored.mod_revision), text
    end = {"until_wall": snapshot.wall, "move_back": True, "last_boot": "", "who": operation.who}
    write = Write(keys.cordon(server), cordon.model_copy(update=end), stored.mod_revision)
    return write, f"{text}; these groups move back as soon as possible: {', '.join(cordon.groups)}"


def awaits_update(snapshot: Snapshot, server: str) -> bool:
    """Return whether a running update has yet to drain the server, and so move its groups."""
    stored = snapshot.procedures.get(CLUSTER)
    if stored is None or stored.record.kind is not ProcedureKind.UPDATE:
        return False
    return stored.record.is_open and server in stored.record.remaining


def in_procedure(snapshot: Snapshot, server: str) -> bool:
    """Return whether an update, a reboot or a shutdown is working on this server."""
    stored = snapshot.procedures.get(CLUSTER)
    return stored is not None and stored.record.is_open and server in stored.record.boots
