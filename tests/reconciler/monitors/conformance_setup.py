"""Setup that `test_conformance.py` shares with other tests."""

from collections.abc import Mapping
from typing import Any

from reconciler.plugin import Site
from reconciler.ports.probes import Sample
from tests.support.resources.memory_host import MemoryHost


class Asked:
    """Probes that answer as they are told, and remember the requests."""

    def __init__(self, answer: Sample | Exception) -> None:
        self.answer = answer
        self.requests: list[tuple[str, Mapping[str, Any], float]] = []

    async def run(self, name: str, settings: Mapping[str, Any], timeout_s: float) -> Sample:
        self.requests.append((name, settings, timeout_s))
        if isinstance(self.answer, Exception):
            raise self.answer
        return self.answer


def site(probes: Asked, host: MemoryHost | None = None) -> Site:
    return Site("m", "n1", host or MemoryHost(), probes, {})
