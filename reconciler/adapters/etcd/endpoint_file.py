"""Updates a running agent's list of etcd endpoints when that list changes in agent.yaml."""

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path

import structlog

from reconciler.config import AgentConfig, load_config
from specs.errors import SpecErrors

INTERVAL_S = 3.0


async def follow_endpoints(
    path: Path, config: AgentConfig, use: Callable[[Sequence[str]], None]
) -> None:
    """Call `use` whenever the etcd endpoints in the file change. Runs until cancelled."""
    seen: int | None = None
    endpoints, problem = config.endpoints, ""
    while True:
        await asyncio.sleep(INTERVAL_S)
        try:
            # In a thread, because a hanging system disk must not stop the agent.
            stamp = (await asyncio.to_thread(path.stat)).st_mtime_ns
            if stamp == seen:
                continue
            seen = stamp
            found = await asyncio.to_thread(load_config, path)
            same_server = (found.cluster, found.server) == (config.cluster, config.server)
            if same_server and found.endpoints != endpoints:
                use(found.endpoints)
                endpoints = found.endpoints
        except (OSError, SpecErrors, ValueError) as error:
            if str(error) != problem:
                problem = str(error)
                structlog.get_logger("reconciler").warning("endpoints_not_read", reason=problem)
