"""A scene whose agents do what the coordinator decides, one step at a time in a seeded order."""

import random
from collections.abc import Mapping
from typing import Any

from reconciler.decide.records import Ownership
from tests.support.decide.build import Scene


class Obedient(Scene):
    """`log` has (step, group, server) with the steps granted, online, stopping and stopped."""

    def __init__(self, groups: Mapping[str, Any], homes: Mapping[str, str], seed: int = 0) -> None:
        super().__init__()
        self.groups.clear()
        self.log: list[tuple[str, str, str]] = []
        self._random = random.Random(seed)
        for name, spec in groups.items():
            self.group(name, **spec).own(homes[name], name).status(homes[name], 1, name)

    @property
    def online(self) -> dict[str, str]:
        return {group: server for server, group in self.group_status}

    def play(self) -> None:
        """Go on until nothing happens any more. No time passes, so no timeout helps."""
        for _ in range(300):
            if not self.step():
                return
        raise AssertionError(f"it never ends: {self.log[-20:]}")

    def step(self) -> bool:
        decision = self.decide()
        self.store(decision)
        for record in (write.record for write in decision.writes):
            if isinstance(record, Ownership) and record.owner:
                step = "stopping" if record.releasing else "granted"
                self.log.append((step, record.group, record.owner))
        owned = (stored.record for stored in self.tables["ownerships"].values())
        due = [record for record in owned if self._has_work(record)]
        if due:
            self._obey(self._random.choice(due))
        return bool(due or decision.writes)

    def _has_work(self, record: Ownership) -> bool:
        release = self.tables["releases"].get(record.group)
        if not record.owner or (release and release.record.epoch == record.epoch):
            return False
        return record.releasing or record.group not in self.online

    def _obey(self, record: Ownership) -> None:
        key = server, group = record.owner or "", record.group
        self.log.append(("stopped" if record.releasing else "online", group, server))
        if record.releasing:
            self.group_status.pop(key, None)
            self.release(server, group, record.epoch, **record.because.fields())
        else:
            status = self.status(server, record.epoch, group).group_status[key]
            self.group_status[key] = status.model_copy(update={"since_wall": self.wall})
