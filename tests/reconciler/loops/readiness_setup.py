"""Setup that `test_readiness.py` shares with other tests."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from contextlib import asynccontextmanager
from typing import Any

from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.records.readiness import Lack, LackCode, ServerReadiness
from reconciler.loops.readiness import ReadinessLoop, StartChecks
from reconciler.ports.inventory import StartCheck
from specs.resource import Resource
from tests.support.decide.build import Plain, Scene
from tests.support.loops.act_setup import World


class Hours(MonotonicClock):
    """Time passes only when the test says so."""

    def __init__(self) -> None:
        self.at = 1000.0
        self._due: list[tuple[float, Callable[[], None]]] = []

    def now(self) -> float:
        return self.at

    def after(self, seconds: float, act: Callable[[], None]) -> Callable[[], None]:
        entry = (self.at + seconds, act)
        self._due.append(entry)
        return lambda: self._due.remove(entry) if entry in self._due else None

    def forward(self, seconds: float) -> None:
        self.at += seconds
        for entry in [entry for entry in self._due if entry[0] <= self.at]:
            self._due.remove(entry)
            entry[1]()


class Server:
    """Server n2, which may run group web. `files` are there; each resource needs its own."""

    def __init__(self) -> None:
        self.clock = Hours()
        self.state = World().agent("n2")
        self.state.clock = self.clock
        self.files = {"/bin/app", "/bin/other"}
        self.error: Exception | None = None
        self.asked: list[str] = []
        self.published = 0
        self.loop = ReadinessLoop(
            self.state, StartChecks(self.check, self.stamps), read, self._publish
        )
        scene = Scene(me="n2").group("other", servers=["n1"]).group("web", servers=["n1", "n2"])
        scene.resource("app").resource("far", "other")
        self.scene = scene

    def _publish(self) -> None:
        self.published += 1

    async def check(self, resource: Resource, mounted: tuple[str, ...]) -> StartCheck:
        name = resource.metadata.name
        self.asked.append(name)
        if self.error is not None:
            raise self.error
        path = f"/bin/{name}"
        lack = Lack(code=LackCode.PROGRAM, name=path)
        return StartCheck(() if path in self.files else (lack,), {f"program {name}": "1"}, (path,))

    async def stamps(self, paths: Iterable[str]) -> Mapping[str, str]:
        return {path: "there" if path in self.files else "" for path in paths}

    def apply(self) -> None:
        self.state.use_specs(self.scene.snapshot().specs)

    @asynccontextmanager
    async def running(self) -> Any:
        task = asyncio.create_task(self.loop.run())
        await settle()
        try:
            yield self
        finally:
            task.cancel()
            await asyncio.wait({task})

    async def later(self, seconds: float) -> None:
        self.clock.forward(seconds)
        await settle()

    @property
    def said(self) -> ServerReadiness:
        assert self.state.readiness is not None
        return self.state.readiness

    @property
    def events(self) -> list[str]:
        return [name for name, _ in self.state.events.events]  # type: ignore[attr-defined]


def read(dumped: Mapping[str, Any]) -> Resource:
    return Resource.model_validate({**dumped, "spec": Plain.model_validate(dumped["spec"])})


async def settle() -> None:
    for _ in range(50):
        await asyncio.sleep(0)
