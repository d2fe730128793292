"""Freezes this server's groups while it is isolated, and thaws them when that is safe.

The module `contact` decides when to freeze, and `freezer` does it. The frozen groups are saved in a
file, so that a restarted heartbeat daemon neither forgets one nor thaws it unsafely.

A group is frozen, thawed and killed as a whole. Its kill list entries with `"freeze": true` come
first, and the others in the next round; after a long pause of the machine, all are frozen at once.
The agent is told before a freeze and after a thaw, so that it mistakes neither for a failure.
"""

import json
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from reconciler.files import replace_file
from reconciler.pulse import freezer
from reconciler.pulse.contact import Contact, follow, may_thaw, must_freeze
from reconciler.pulse.emergency import check_entry, end_all

SCHEMA = 1
_AGAIN_S = 1.0
_NEVER = float("-inf")

Entry = Mapping[str, Any]
Tell = Callable[[str, Sequence[str]], None]
"""Called with an event and its groups or errors. Logs it, and sends the agent the new state."""


@dataclass(frozen=True, slots=True)
class Situation:
    """The inputs of one freeze decision.

    For `linked`, `storeless` and `confirm_within` see `contact`. `confirm_within` is 0 if the agent
    cannot confirm; then nothing is frozen. `attended` means that there is an agent, or was one
    within the deadline. `held` means that an `agent hold` is in force, so the agent may be down.
    """

    now: float
    linked: bool | None
    storeless: bool
    confirm_within: float
    deadline: float
    attended: bool
    held: bool = False

    @property
    def can_judge(self) -> bool:
        """Whether groups may be frozen now.

        They may not if the heartbeat daemon was paused, because it then cannot tell whether this
        server is isolated. Freezing also requires an agent, because only an agent can get a group
        thawed.
        """
        return self.linked is not None and self.confirm_within > 0 and self.expects_agent

    @property
    def expects_agent(self) -> bool:
        """Whether an agent is running, or an `agent hold` says that it will be back."""
        return self.attended or self.held


@dataclass(slots=True)
class Frozen:
    """One frozen group. `done_at` is when all its entries were last frozen."""

    since: float
    entries: list[dict[str, Any]] = field(default_factory=list)
    done_at: float = _NEVER


class Hands:
    """The system operations that freezing needs. The simulator replaces them."""

    freeze = staticmethod(freezer.freeze)
    thaw = staticmethod(freezer.thaw)
    is_frozen = staticmethod(freezer.is_frozen)
    end = staticmethod(end_all)


class Freezing:
    """Freezes and thaws this server's groups, and tracks which are frozen.

    `state_path` is the file in /run in which that is saved. With None, nothing is saved.
    """

    def __init__(self, state_path: str | None, tell: Tell, hands: Hands | None = None) -> None:
        self._path, self._tell, self._hands = state_path, tell, hands or Hands()
        self._contact = Contact()
        self._groups: dict[str, Frozen] = {}
        self._confirmed: dict[str, float] = {}
        self._thawed: dict[str, float] = {}
        self._over: set[str] = set()  # ended groups, whose clean-up must not be frozen
        self._boot_id = ""
        self._has_looked = False
        self._errors: tuple[str, ...] = ()
        self.asks = False
        self._load()

    def bind(self, boot_id: str) -> None:
        """Set the current boot id, and forget groups that were frozen in another boot."""
        if self._boot_id and self._boot_id != boot_id:
            self._groups.clear()
        self._boot_id = boot_id

    def confirm(self, groups: Iterable[str], sent_at: float, now: float) -> None:
        """Record that the store confirmed that we own these groups, as of `sent_at`."""
        for group in groups:
            self._confirmed[group] = min(now, max(sent_at, self._confirmed.get(group, sent_at)))
            self._over.discard(group)

    def summary(self) -> dict[str, Any]:
        """Return the state of the frozen groups, for the `view` message to the agent.

        `asks` means that the agent should get ownership confirmations from the store. `thawed` says
        when each group was thawed, in seconds.
        """
        return {"asks": self.asks, "frozen": sorted(self._groups), "thawed": self._thawed}

    def is_at_rest(self, entries: Sequence[Entry], *, storeless: bool) -> bool:
        """Return whether no group needs freezing or thawing as long as a majority is reachable."""
        is_same = self._contact.since is not None and self._contact.storeless == storeless
        is_busy = self._groups or self._over or self.asks
        return is_same and not is_busy and (self._has_looked or not entries)

    def watch(self, situation: Situation, entries: Iterable[Entry]) -> None:
        """Freeze or thaw groups as needed.

        `entries` is the kill list without the entries that the dead-man switch is killing.
        """
        now = situation.now
        self._contact = follow(self._contact, now, situation.linked, situation.storeless)
        if self._contact.since is not None and self._has_looked and not self._groups:
            self.asks = False
            self._over.clear()
            return
        here = _by_group(
            entries, lambda entry: entry.get("freeze") or entry["group"] in self._groups
        )
        if self._contact.since is not None:
            self._over.clear()
        found = self._forgotten(here)
        new = [*found, *(group for group in here if self._must_freeze(group, situation))]
        self._freeze(new, here, now)
        self._thaw([group for group in self._groups if self._may_thaw(group, situation)], now)
        if not situation.expects_agent:
            left = [g for g, f in self._groups.items() if now - f.since > situation.deadline]
            self.end(left)
        lost = self._contact.lost_since is not None and situation.confirm_within > 0
        self.asks = lost or bool(self._groups)

    def resume(self, entries: Iterable[Entry], now: float) -> None:
        """Freeze every group at once, because this machine was paused for longer than the deadline.

        Another server may have taken over any of the groups, regardless of current heartbeats and
        earlier confirmations from the store.
        """
        self._contact = replace(self._contact, since=None)
        self._confirmed.clear()
        for frozen in self._groups.values():
            frozen.since = now
        here = _by_group(entries, lambda entry: entry["group"] not in self._over)
        self.asks = self.asks or bool(here)
        self._freeze([group for group in here if group not in self._groups], here, now)

    def end(self, groups: Iterable[str]) -> None:
        """Kill these groups while they are frozen, because they must never run again.

        Call this even if the dead-man switch has already killed them, because that switch does not
        know the addresses that the freeze removed.
        """
        known = sorted({group for group in groups if group in self._groups})
        if known:
            self._hands.end([entry for group in known for entry in self._groups[group].entries])
            self._over.update(known)
            self._forget(known)
            self._tell("frozen_groups_ended", known)

    def close(self) -> None:
        """Kill all frozen groups on exit, because no daemon will follow that could thaw them."""
        self.end(tuple(self._groups))

    def _must_freeze(self, group: str, situation: Situation) -> bool:
        if group in self._groups or group in self._over or not situation.can_judge:
            return False
        confirmed_at = self._confirmed.get(group, _NEVER)
        return must_freeze(self._contact, situation.now, situation.confirm_within, confirmed_at)

    def _may_thaw(self, group: str, situation: Situation) -> bool:
        """Return whether a frozen group may be thawed.

        Right after a pause of the machine, earlier ownership confirmations from the store are
        ignored.
        """
        if situation.linked is None:
            return False
        frozen_at, confirmed_at = self._groups[group].since, self._confirmed.get(group, _NEVER)
        now, within = situation.now, situation.confirm_within
        return may_thaw(self._contact, now, within, frozen_at, confirmed_at)

    def _freeze(self, new: Sequence[str], here: Mapping[str, list[Entry]], now: float) -> None:
        """Freeze the new groups and kill list entries. Periodically, freeze all entries again."""
        for group in new:
            self._groups[group] = Frozen(now)
            self._thawed.pop(group, None)
        due: list[Entry] = []
        for group, frozen in self._groups.items():
            more = [dict(entry) for entry in here.get(group, ()) if entry not in frozen.entries]
            frozen.entries += more
            if now - frozen.done_at >= _AGAIN_S:
                frozen.done_at, more = now, frozen.entries
            due += more
        if due:
            self._save()
        if new:
            self._tell("groups_frozen", new)
        self._act(self._hands.freeze, sorted(due, key=lambda entry: entry["kind"] == "address"))

    def _thaw(self, groups: Sequence[str], now: float) -> None:
        """Thaw these groups. Restore addresses first, since a program may need them at once."""
        if not groups:
            return
        due = [entry for group in groups for entry in self._groups[group].entries]
        self._act(self._hands.thaw, sorted(due, key=lambda entry: entry["kind"] != "address"))
        self._thawed.update(dict.fromkeys(groups, now))
        self._forget(groups)
        self._tell("groups_thawed", groups)

    def _act(self, hand: Callable[[Entry], str], entries: Sequence[Entry]) -> None:
        errors = tuple(error for entry in entries if (error := hand(entry)))
        if entries and errors != self._errors:
            self._errors = errors
            self._tell("freeze_failed", errors) if errors else None

    def _forgotten(self, here: Mapping[str, list[Entry]]) -> list[str]:
        """Return groups that an earlier daemon froze but that are missing from the state file.

        This is checked only once.
        """
        if self._has_looked or not here:
            return []
        self._has_looked = True
        return [
            group
            for group, entries in here.items()
            if group not in self._groups and any(map(self._hands.is_frozen, entries))
        ]

    # -- memory ---------------------------------------------------------------------------------

    def _forget(self, groups: Iterable[str]) -> None:
        for group in groups:
            del self._groups[group]
        self._save()

    def _save(self) -> None:
        """Save the list of frozen groups. A full /run does not prevent the freeze."""
        if self._path is None:
            return
        groups = {g: {"since": f.since, "entries": f.entries} for g, f in self._groups.items()}
        content = {"schema": SCHEMA, "boot_id": self._boot_id, "groups": groups}
        with suppress(OSError):
            if not groups:
                os.unlink(self._path)
                return
            replace_file(self._path, json.dumps(content))

    def _load(self) -> None:
        """Load the list of frozen groups from the state file.

        If the file is unreadable, the groups are found by their frozen cgroups instead.
        """
        if self._path is None:
            return
        with suppress(OSError, ValueError, KeyError, TypeError, AttributeError):
            with open(self._path, encoding="utf-8") as file:
                content = json.load(file)
            if content["schema"] != SCHEMA:
                return
            groups = {
                str(group): Frozen(float(known["since"]), list(known["entries"]))
                for group, known in content["groups"].items()
            }
            for frozen in groups.values():
                for entry in frozen.entries:
                    check_entry(entry)
            self._groups, self._boot_id = groups, str(content["boot_id"])


def _by_group(
    entries: Iterable[Entry], is_wanted: Callable[[Entry], object]
) -> dict[str, list[Entry]]:
    """Return the kill list entries for which `is_wanted` is true, by group."""
    found: dict[str, list[Entry]] = {}
    for entry in entries:
        if entry.get("group") and is_wanted(entry):
            found.setdefault(str(entry["group"]), []).append(entry)
    return found
