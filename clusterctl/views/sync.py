"""Shows the state of `clusterctl sync`, and what blocks it."""

from collections.abc import Iterator
from typing import Any

from clusterctl.client.objects import Ref
from clusterctl.views.group import iso
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records.sync import Commit, Exemption, SyncControl, SyncState, SyncStatus

CONFIRM = "clusterctl sync status shows the changes; to apply them: clusterctl sync now --yes"
START = "systemctl start clusterctl-sync; or, to detach the sync source: clusterctl sync forget"
STALLED = (SyncState.UNREADABLE, SyncState.INVALID, SyncState.REFUSED, SyncState.UNCONFIRMED)
"""Sync states that need an operator to resolve them."""

WAITING_IS_USUAL_S = 60.0
_VERBS = {
    SyncState.SYNCED: "is applied",
    SyncState.WAITING: "is still being written",
    SyncState.UNREADABLE: "cannot be read",
    SyncState.INVALID: "is refused",
    SyncState.REFUSED: "is refused",
    SyncState.UNCONFIRMED: "needs confirmation",
    SyncState.SUSPENDED: "is not applied while sync is suspended",
}


def headline(status: SyncStatus) -> str:
    at = f" at {status.commit}" if status.commit else ""
    synced = status.state is SyncState.SYNCED
    revision = f": r{status.baseline.revision}" if synced and status.baseline else ""
    return f"{status.origin}{at} {_VERBS[status.state]}{revision}"


def state_lines(status: SyncStatus) -> list[str]:
    """Return the lines of `sync status`: problems, unapplied changes and the suggested command."""
    lines = [headline(status), *(f"  {text}" for text in status.problems)]
    if status.differences:
        lines.append("not applied:")
        lines += [f"  {line}" for one in status.differences for line in one.lines]
    return lines + ([f"next: {status.next_command}"] if status.next_command else [])


def exemption_words(one: Exemption) -> str:
    until = f"until {iso(one.until_wall)} " if one.until_wall else ""
    return f"{until}(by {one.who}{f': {one.why}' if one.why else ''})"


def sync_warnings(records: StoredRecords, wall: float) -> Iterator[tuple[str, str, str]]:
    """Yield the sync warnings for `status`, each as (subject, text, suggested command)."""
    status = records.sync_status
    if status is not None:
        late = status.state is SyncState.WAITING and wall - status.since_wall > WAITING_IS_USUAL_S
        if status.state in STALLED or late:
            more = " (and more: clusterctl sync status)" if len(status.problems) > 1 else ""
            text = headline(status)
            if status.problems:
                text = f"{text}: {status.problems[0]}{more}"
            yield "sync", text, status.next_command
    yield from circumstances(records, wall)


def circumstances(records: StoredRecords, wall: float) -> Iterator[tuple[str, str, str]]:
    """Yield the sync warnings other than problems with the active syncer's files.

    Each is (subject, text, suggested command).
    """
    status, control = records.sync_status, records.sync_control or SyncControl()
    if suspension := control.suspended(wall):
        yield "sync", f"suspended {exemption_words(suspension)}", "clusterctl sync resume"
    for name, override in control.overridden(wall).items():
        ref = Ref.parse(name).short
        text = f"overridden {exemption_words(override)}; then the files are applied again"
        yield ref, text, f"clusterctl override cancel {ref}"
    if status is None:
        return
    if not records.syncers and not status.once:
        yield "sync", f"no syncer is running: changes in {status.origin} are not applied", START
    if (leader := records.syncers.get(status.syncer)) is None:
        return
    for other in records.syncers.values():
        if other.readable is False and other is not leader:
            text = f"the standby syncer on {other.host} cannot read {other.origin}"
            yield "sync", text, f"on {other.host}: journalctl -u clusterctl-sync"
        elif other.origin != leader.origin and len({"", other.digest, leader.digest}) == 3:
            text = f"{other.origin} differs from {leader.origin}, and only the latter is applied"
            yield "sync", text, "make both sources identical, or stop one of the two syncers"


def sync_json(records: StoredRecords, status: SyncStatus, wall: float) -> dict[str, Any]:
    """Return the JSON document of `sync status -o json`."""
    control, last = records.sync_control or SyncControl(), status.baseline
    suspension = control.suspended(wall)
    return {
        "origin": status.origin,
        "source": status.source,
        "state": status.state,
        "since": iso(status.since_wall),
        "commit": _commit_json(status.commit),
        "applied": last and {"revision": last.revision, "commit": _commit_json(last.commit)},
        "problems": status.problems,
        "next": status.next_command,
        "differences": [one.model_dump() for one in status.differences],
        "suspended": suspension and _exemption_json(suspension),
        "overrides": overrides_json(control, wall),
        "syncers": [
            {
                "host": one.host,
                "origin": one.origin,
                "elected": name == status.syncer,
                "readable": one.readable,
                "commit": _commit_json(one.commit),
            }
            for name, one in records.syncers.items()
        ],
    }


def overrides_json(control: SyncControl, wall: float) -> list[dict[str, Any]]:
    return [
        {"object": Ref.parse(name).short, **_exemption_json(one)}
        for name, one in control.overridden(wall).items()
    ]


def _exemption_json(one: Exemption) -> dict[str, Any]:
    return {"until": iso(one.until_wall or 0.0), "who": one.who, "reason": one.why}


def _commit_json(commit: Commit | None) -> dict[str, Any] | None:
    return commit.model_dump() if commit else None
