"""Setup that `test_freezing.py` shares with other tests."""

from collections.abc import Mapping, Sequence
from typing import Any

from reconciler.pulse.emergency import Outcome
from reconciler.pulse.freezing import Hands, Situation

D, WITHIN = 6.0, 0.3
CGROUP = {"kind": "cgroup", "path": "/x/cgroup.kill", "group": "web", "freeze": True}
ADDRESS = {
    "kind": "address",
    "address": "10.0.0.9/24",
    "interface": "eth0",
    "group": "web",
    "freeze": True,
}
LIST: list[dict[str, Any]] = [CGROUP, ADDRESS]
NOW = Situation(0.0, True, False, WITHIN, D, attended=True)


class World(Hands):
    """Holds what is frozen, in the order in which it was frozen. `told` are the events."""

    def __init__(self) -> None:
        self.frozen: list[str] = []
        self.ended: list[str] = []
        self.told: list[str] = []

    def freeze(self, entry: Mapping[str, Any]) -> str:  # type: ignore[override]
        if entry["kind"] not in self.frozen:
            self.frozen.append(entry["kind"])
        return ""

    def thaw(self, entry: Mapping[str, Any]) -> str:  # type: ignore[override]
        self.frozen.remove(entry["kind"])
        return ""

    def is_frozen(self, entry: Mapping[str, Any]) -> bool:  # type: ignore[override]
        return entry["kind"] == "cgroup" and "cgroup" in self.frozen

    def end(self, entries: Sequence[Mapping[str, Any]]) -> list[Outcome]:  # type: ignore[override]
        self.ended += [entry["kind"] for entry in entries]
        self.frozen.clear()
        return []

    def tell(self, event: str, names: Sequence[str]) -> None:
        self.told.append(f"{event} {' '.join(names)}: {' '.join(self.frozen)}")
