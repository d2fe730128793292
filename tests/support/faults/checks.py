"""Judges histories: pure functions, a list of complaints out, none = good.

Called by the fault tests and campaigns. They read what witnesses, power histories and clients wrote
(`history.py`); the product's own opinion of who owns a group is never asked. The one thing taken
from the product's events is `group_released`: that an owner gave an epoch up after its workload
died in place; that it really had is checked by the overlap sweep.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import pairwise
from math import inf
from typing import Any

from tests.support.faults.history import Line, Run, beating, gaps, groups, runs, told, witnessed

FENCES = ("fence_confirmed", "fence_confirmed_by_person")
PROOFS = (*FENCES, "group_released", "group_granted")
FRESH_S = 2.0
DOWN_S = 60.0
SEPARATING = ("partition-halves", "partition-one", "partition-one-way", "lossy")
"""Faults under which each server of a pair may find the other silent, and reach its BMC."""


def overlaps(history: Iterable[Line]) -> list[str]:
    """Two lives of one group at the same time: two servers, or twice on one."""
    complaints = []
    running: dict[str, list[Run]] = {}
    for run in runs(history):
        before = [other for other in running.get(run.group, []) if other.ended >= run.began]
        complaints += [
            f"{a.group} ran on {a.server} (epoch {a.epoch}) until {a.ended:.3f} and on "
            f"{run.server} (epoch {run.epoch}) from {run.began:.3f}"
            for a in before
        ]
        running[run.group] = [*before, run]
    return complaints


def falling_epochs(history: Iterable[Line]) -> list[str]:
    """A write of an older epoch after a newer one was seen, in the order of the shared file: the
    late writer that a storage would have to refuse. One complaint for each such writer."""
    highest: dict[str, int] = {}
    complaints: dict[tuple[str, str, int], str] = {}
    for line in witnessed(history):
        before = highest.get(line.group, 0)
        if line.epoch < before:
            text = f"{line.server} wrote {line.event} at epoch {line.epoch} after epoch {before}"
            key = (line.group, line.server, line.epoch)
            complaints.setdefault(key, f"{line.group}: {text} at {line.t:.3f}")
        highest[line.group] = max(before, line.epoch)
    return list(complaints.values())


def reused_epochs(history: Iterable[Line]) -> list[str]:
    """One epoch belongs to one server."""
    owners: dict[tuple[str, int], str] = {}
    complaints = []
    for run in runs(history):
        first = owners.setdefault((run.group, run.epoch), run.server)
        if first != run.server:
            text = f"{run.group}: epoch {run.epoch} ran on {first} and on {run.server}"
            complaints.append(text)
    return complaints


def register_violations(history: Iterable[Line]) -> list[str]:
    """The shared register: each accepted write follows the last, at an epoch not lower; and nobody
    even tried with a lower one."""
    complaints = [
        f"{line.group}: {line.server} was refused by the register at epoch {line.epoch}, which had "
        f"seen {line.more.get('seen')}"
        for line in told(history, "register_refused")
    ]
    writes = told(history, "register")
    for group in groups(writes):
        mine = sorted(witnessed(writes, group), key=lambda line: int(line.more["serial"]))
        for a, b in pairwise(mine):
            if b.epoch < a.epoch:
                complaints.append(f"{group}: register fell from epoch {a.epoch} to {b.epoch}")
            if b.more["serial"] == a.more["serial"]:
                complaints.append(f"{group}: register has write {b.more['serial']} twice")
    return complaints


def lost_numbers(history: Iterable[Line]) -> list[str]:
    """Numbered, synced writes. A `file` line says what the shared file had at its time, as ranges
    [first, last, epoch] in its order: each number once and ascending, no epoch lower than before,
    and every one that was acknowledged by then, at the epoch that it was acknowledged for."""
    lines = list(history)
    complaints = []
    for file in {line.group: line for line in told(lines, "file")}.values():
        group, ranges = file.group, file.more["ranges"]
        for (_, last, before), (first, _, epoch) in pairwise(ranges):
            if first != last + 1:
                complaints.append(f"{group}: number {first} follows {last} in the shared file")
            if epoch < before:
                complaints.append(f"{group}: epoch {epoch} wrote after epoch {before}")
        there = {
            number: epoch for first, last, epoch in ranges for number in range(first, last + 1)
        }
        complaints += [
            f"{group}: number {ack.more['number']} acknowledged by {ack.server} is lost "
            f"(epoch {ack.epoch})"
            for ack in told(lines, "ack")
            if ack.group == group and ack.t <= file.t
            if there.get(ack.more["number"]) != ack.epoch
        ]
    return complaints


def unproven_takeovers(
    history: Iterable[Line], events: Iterable[Mapping[str, Any]], slack_s: float = 0.0
) -> list[str]:
    """A group that came up on another server although the last life did not end on request, and
    since that life was last seen neither its server was proven off nor gave the epoch up (as it
    does with a program that died).

    `events` are flat: `event`, `at_wall`, `server` of a fence, `by`, `group` and `epoch` of a
    release. `slack_s` is how much the stamp of an event may be wrong.
    """
    events = list(events)
    complaints = []
    for before, run in _takeovers(history):
        earliest, latest = before.ended_wall - slack_s, run.began_wall + slack_s
        between = [event for event in events if earliest <= event["at_wall"] <= latest]
        if not any(_proves(event, before) for event in between):
            text = f"{run.group} came up on {run.server} without proof that {before.server} is off"
            complaints.append(text)
    return complaints


def _takeovers(history: Iterable[Line]) -> list[tuple[Run, Run]]:
    """Lives that follow one on another server which did not end on request."""
    found = []
    last: dict[str, Run] = {}
    for run in runs(history):
        before = last.get(run.group)
        last[run.group] = run
        if before is not None and before.server != run.server and not before.clean:
            found.append((before, run))
    return found


def _proves(event: Mapping[str, Any], run: Run) -> bool:
    """This event says that what ran then can not run any more."""
    if event["event"] in FENCES:
        return bool(event["server"] == run.server)
    if event["event"] == "group_granted":  # time alone: no other event says so
        expired = event["proof"] == "expired" and event["previous_owner"] == run.server
        return expired and bool(event["group"] == run.group)
    if event["event"] != "group_released":
        return False
    what = (event["by"], event["group"], event["epoch"])
    return what == (run.server, run.group, run.epoch)


def unfenced_takeovers(history: Iterable[Line]) -> list[str]:
    """The same, judged by the power itself: a `power` line `off` of that server (its BMC stopped
    it, nothing runs) between the last beat there and the first here, or a `released` line of that
    epoch. Wall clocks play no part."""
    lines = list(history)
    offs = [line for line in told(lines, "power") if line.more["power"] == "off"]
    released = {
        (line.server, line.more["of"], line.more["at_epoch"]) for line in told(lines, "released")
    }
    return [
        f"{run.group} came up on {run.server} at {run.began:.3f} although {before.server}, last "
        f"seen at {before.ended:.3f} (epoch {before.epoch}), was not switched off before"
        for before, run in _takeovers(lines)
        if (before.server, before.group, before.epoch) not in released
        and not any(
            off.server == before.server and before.ended <= off.t <= run.began for off in offs
        )
    ]


def lost_specs(history: Iterable[Line]) -> list[str]:
    """Specs of clients, each writing ever greater numbers to its two objects at once.

    `applied` {client, number, revision} was acknowledged; `read` {client, numbers, revisions} is
    what was read later: both objects, and the kept history as {revision: message}. Both numbers are
    equal (else it was applied by half), not lower than what was acknowledged before the read began,
    and never lower than read before; every acknowledged revision that is not too old to be kept is
    there with its own message.
    """
    complaints = []
    acknowledged: dict[str, int] = {}
    seen: dict[str, int] = {}
    revisions: dict[int, str] = {}
    for line in sorted(told(history, "applied", "read"), key=lambda line: line.t):
        client = line.more["client"]
        if line.event == "applied":
            acknowledged[client] = line.more["number"]
            revisions[line.more["revision"]] = f"{client} {line.more['number']}"
            continue
        numbers = line.more["numbers"]
        if len(set(numbers)) > 1:
            complaints.append(f"a spec of {client} is there by half: {numbers}")
        wanted = max(acknowledged.get(client, 0), seen.get(client, 0))
        if min(numbers) < wanted:
            complaints.append(f"spec {wanted} of {client} is lost: {min(numbers)} is there")
        seen[client] = max(numbers)
        kept = {int(revision): text for revision, text in line.more["revisions"].items()}
        complaints += [
            f"revision {revision} ({text!r}) was acknowledged and is lost: {kept.get(revision)!r}"
            for revision, text in revisions.items()
            if revision >= min(kept, default=0) and kept.get(revision) != text
        ]
    return list(dict.fromkeys(complaints))


def stuck(history: Iterable[Line]) -> list[str]:
    """After the faults of a round are healed the campaign sees everything well within its patience
    (`whole`; else `not_whole` with what is not), and then witnesses of all groups beat."""
    lines = list(history)
    complaints = [
        f"round {line.more['round']}: not well {line.more['patience_s']:.0f} s after the faults "
        f"were healed: {line.more['what']}"
        for line in told(lines, "not_whole")
    ]
    whole = told(lines, "whole")
    for group in groups(lines):
        lived = beating(lines, group, FRESH_S)
        complaints += [
            f"round {line.more['round']}: {group} is said to be well but does not beat"
            for line in whole
            if not lived(line.t)
        ]
    return complaints


def down_without_need(history: Iterable[Line]) -> list[str]:
    """A group that is down for longer than DOWN_S after the last fault of a round was healed."""
    lines = list(history)
    complaints = []
    for number, healed, end in _spans(lines, "all_healed"):
        for group in groups(lines):
            for a, b in gaps(lines, group, DOWN_S):
                down_s = min(b, end) - max(a, healed)
                if down_s > DOWN_S:
                    text = f"{group} was down for {down_s:.0f} s after all faults were healed"
                    complaints.append(f"round {number}: {text}")
    return complaints


def needless_resets(history: Iterable[Line]) -> list[str]:
    """A server that went off in a round none of whose faults is a reason for that."""
    lines = list(history)
    faults = told(lines, "fault", "fault_not_made")
    harmful = {line.more["round"] for line in faults if not line.more.get("spares")}
    ends = [line for line in told(lines, "power") if line.more["power"] == "stopped"]
    return [
        f"round {number}: {each.server} went off at {each.t:.3f} for nothing"
        for number, began, end in _spans(lines, "round_begun")
        if number not in harmful
        for each in ends
        if began <= each.t < end
    ]


def needless_ends(history: Iterable[Line]) -> list[str]:
    """A program that began anew in a round none of whose faults is a reason to end one."""
    lines = list(history)
    faults = told(lines, "fault", "fault_not_made", "moved")
    harmful = {line.more["round"] for line in faults if not line.more.get("serves")}
    return [
        f"round {number}: {up.group} began anew on {up.server} at {up.t:.3f} for nothing"
        for number, began, end in _spans(lines, "round_begun")
        if number not in harmful
        for up in witnessed(lines)
        if up.event == "up" and began <= up.t < end
    ]


def not_survived(history: Iterable[Line]) -> list[str]:
    """A fault that a pair must survive while it lasts, by itself or after `fence confirm`."""
    return [
        f"round {line.more['round']}: {line.more['kind']}: {line.more['what']}"
        for line in told(history, "not_survived")
    ]


def acts_without_knowing(history: Iterable[Line]) -> list[str]:
    """A group that started, or a server that was switched off, while only an operator could know
    that this is safe."""
    lines = list(history)
    ends = {line.more["round"]: line.t for line in told(lines, "wait_ended")}
    acts = [(up.t, f"{up.group} started on {up.server}") for up in witnessed(told(lines, "up"))]
    offs = [line for line in told(lines, "power") if line.more["power"] == "off"]
    acts += [(off.t, f"{off.server} was switched off") for off in offs]
    return [
        f"round {begun.more['round']}: {text} at {t:.3f}, during {begun.more['kind']}"
        for begun in told(lines, "wait_begun")
        for t, text in acts
        if begun.t <= t < ends.get(begun.more["round"], inf)
    ]


def needless_help(history: Iterable[Line]) -> list[str]:
    """An operator had to start a pair after a single fault. That is right only if the fault made
    the servers lose each other, and both shots landed."""
    lines = list(history)
    complaints = []
    for number, began, end in _spans(lines, "round_begun"):
        faults = _faults_of(lines, number)
        if len(faults) != 1 or faults[0].event == "fault_not_made":
            continue
        may_both_shoot = faults[0].more["kind"] in SEPARATING
        complaints += [
            f"round {number}: an operator had to switch on {' and '.join(line.more['servers'])}"
            for line in told(lines, "pair_started")
            if began <= line.t < end and not (may_both_shoot and line.more["both_off"])
        ]
    return complaints


def fence_loops(history: Iterable[Line]) -> list[str]:
    """A server that went down again and again. Each fault may end one boot, and a fence that was
    under way when the fault was healed may end one more."""
    lines = list(history)
    powers = sorted(told(lines, "power"), key=lambda line: line.t)
    ended = [
        after
        for server in {line.server for line in powers}
        for before, after in pairwise([None, *(each for each in powers if each.server == server)])
        if after and after.more["power"] != "on" and (not before or before.more["power"] == "on")
    ]
    return [
        f"round {number}: {server} went down {times} times"
        for number, began, end in _spans(lines, "round_begun")
        for server, times in Counter(e.server for e in ended if began <= e.t < end).items()
        if times > len(_faults_of(lines, number)) + 1
    ]


def _faults_of(history: Sequence[Line], number: int) -> list[Line]:
    faults = told(history, "fault", "fault_not_made")
    return [line for line in faults if line.more["round"] == number]


def _spans(history: Sequence[Line], event: str) -> list[tuple[int, float, float]]:
    """Each round's number, when this event of it was, and when the next round began."""
    begun = sorted(line.t for line in told(history, "round_begun"))
    return [
        (line.more["round"], line.t, next((t for t in begun if t > line.t), inf))
        for line in told(history, event)
    ]


def tracebacks(history: Iterable[Line]) -> list[str]:
    """No program ends with, or hides, an error that it did not expect."""
    found = Counter(
        f"{line.server}: {line.more['file']} has {line.more['text']!r}"
        for line in told(history, "traceback")
    )
    return [text if times == 1 else f"{text} {times} times" for text, times in found.items()]


CHECKS: dict[str, Callable[[Sequence[Line]], list[str]]] = {
    "a group runs once at a time": overlaps,
    "epochs never fall": falling_epochs,
    "an epoch belongs to one server": reused_epochs,
    "the shared register is monotonic": register_violations,
    "no acknowledged write is lost": lost_numbers,
    "a fence or a release precedes every takeover": unfenced_takeovers,
    "no acknowledged spec is lost or applied by half": lost_specs,
    "everything is well again after the faults": stuck,
    "no group is down for a minute without a fault": down_without_need,
    "no server goes off for nothing": needless_resets,
    "no program ends for nothing": needless_ends,
    "no traceback in any log": tracebacks,
}
PAIR_CHECKS: dict[str, Callable[[Sequence[Line]], list[str]]] = {
    "one server runs all groups while the other is away": not_survived,
    "a server that cannot know waits for an operator": acts_without_knowing,
    "a single fault needs no power button, unless both shots land": needless_help,
    "no fence loop": fence_loops,
}


def checks_of(history: Sequence[Line]) -> dict[str, Callable[[Sequence[Line]], list[str]]]:
    is_pair = any(line.more.get("servers") == 2 for line in told(history, "round_begun"))
    return CHECKS | PAIR_CHECKS if is_pair else CHECKS


def complaints(history: Sequence[Line]) -> list[str]:
    """What must hold of what witnesses wrote, at any time."""
    return [
        *overlaps(history),
        *falling_epochs(history),
        *reused_epochs(history),
        *register_violations(history),
    ]


def violations(history: Sequence[Line]) -> list[str]:
    """Everything that must hold of the history of a campaign."""
    every = checks_of(history).items()
    return [f"{name}: {text}" for name, check in every for text in check(history)]
