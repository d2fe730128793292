"""Chooses the engine of each mirror (`ports.mirrors.Mirrors`): the built-in one, or DRBD."""

import asyncio
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from reconciler.adapters.linux.drbd import LinuxDrbd
from reconciler.adapters.linux.drbd_side import refuse_other_engine
from reconciler.adapters.linux.mirrors import LinuxMirrors
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import Decide, EngineView, MirrorPlan, Mirrors, Stopped


class LinuxMirrorEngines:
    """Forwards each call to the engine that currently runs the mirror, even if the spec differs."""

    def __init__(
        self, run_directory: Path, cluster_key: Path | None, boot: str, pki: Path | None = None
    ) -> None:
        self._own = LinuxMirrors(run_directory, cluster_key, boot, pki)
        self._drbd = LinuxDrbd(run_directory, cluster_key, boot)
        self._checked: dict[str, MirrorPlan] = {}

    def use_gate(self, is_closed: Callable[[], bool]) -> None:
        self._own.gate.is_closed = self._drbd.gate.is_closed = is_closed

    async def renew_keys(self) -> None:
        try:
            self._own.renew_keys()
        finally:
            await self._drbd.renew_keys()

    def _of(self, name: str) -> Mirrors:
        return self._drbd if self._drbd.has(name) else self._own

    async def ensure(self, plan: MirrorPlan) -> None:
        await self._check(plan)
        wanted: Mirrors = self._drbd if plan.engine == "drbd" else self._own
        running = self._of(plan.name)
        if running is not wanted:
            view = await running.view(plan.name)
            if view is not None and view.serves:
                raise HostError(
                    "the mirror's previous engine is still primary: stop the group first"
                )
            await running.quit(plan.name)
        await wanted.ensure(plan)

    async def _check(self, plan: MirrorPlan) -> None:
        """Check that the disk has no metadata of the other engine (built-in or DRBD).

        The check is done only once, so that it does not delay a failover.
        """
        if plan.shared or self._checked.get(plan.name) == plan:
            return
        try:
            await asyncio.to_thread(refuse_other_engine, plan)
        except OSError as error:
            raise HostError(f"{error.filename} cannot be read: {error.strerror}") from error
        self._checked[plan.name] = plan

    async def view(self, name: str) -> EngineView | None:
        return await self._of(name).view(name)

    async def prepare(self, name: str, named: str) -> str:
        return await self._of(name).prepare(name, named)

    async def promote(self, name: str, epoch: int, generation: str) -> None:
        await self._of(name).promote(name, epoch, generation)

    async def stop(self, name: str, limit_s: float = 5.0) -> Stopped:
        return await self._of(name).stop(name, limit_s)

    async def ask(self, name: str, request: Mapping[str, Any]) -> Mapping[str, Any]:
        return await self._of(name).ask(name, request)

    async def quit(self, name: str) -> None:
        self._checked.pop(name, None)
        await self._of(name).quit(name)

    async def abort(self, name: str, reason: str) -> None:
        await self._of(name).abort(name, reason)

    async def attend(self, name: str, decide: Decide) -> None:
        await self._of(name).attend(name, decide)

    async def changed(self, name: str) -> None:
        await self._of(name).changed(name)
