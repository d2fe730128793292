"""Runs `reconciler.diagnostics` for one request, and forwards its responses unparsed."""

import asyncio
import os
import signal
from collections.abc import AsyncGenerator, Mapping
from contextlib import suppress

from reconciler import children, json_lines
from reconciler.config import AgentConfig
from reconciler.decide.records.logs import LogBatch, LogQuery
from reconciler.ports.host import HostError, Network
from specs.instances import instance_name
from specs.resource import Resource

_MAX_ANSWER = 2**20
_END_S = 2.0


async def answers(
    config: AgentConfig,
    query: LogQuery,
    resources: Mapping[str, Resource],
    network: Network | None = None,
) -> AsyncGenerator[bytes, None]:
    """Run a diagnostics query in a child process, and yield each `LogBatch` as encoded bytes.

    Raises `OSError` if the process cannot be started.
    """
    if query.topic == "neighbours" and network is not None:
        yield (await _neighbours(query, network)).to_bytes()
        return
    instances = (instance_name(name, config.server) for name in query.resources)
    here = (name for name in instances if name in resources or not resources)
    query = query.model_copy(update={"resources": (*query.resources, *here)})
    request = query.model_dump(mode="json") | {
        "run_directory": str(config.run_directory),
        "state_directory": str(config.state_directory),
        "units": _units(query, resources),
    }
    process = await asyncio.create_subprocess_exec(
        *children.command("reconciler.diagnostics"),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        env=children.environment(),
        limit=_MAX_ANSWER,
        start_new_session=True,
    )
    if process.stdin is None or process.stdout is None:
        raise AssertionError("the child's stdin and stdout must be pipes")
    try:
        process.stdin.write(json_lines.encode(request))
        async for line in process.stdout:
            yield line
        if code := await process.wait():
            yield LogBatch(note=f"the diagnostics process exited with code {code}").to_bytes()
    finally:
        process.stdin.close()
        if process.returncode is None:
            with suppress(ProcessLookupError, TimeoutError):
                os.killpg(process.pid, signal.SIGKILL)
                await asyncio.wait_for(process.communicate(), _END_S)  # noqa: TID251 (cleanup)


async def _neighbours(query: LogQuery, network: Network) -> LogBatch:
    """Map each address in a network of this server to the MAC that answers for it, or to ""."""
    found = {}
    try:
        for address in map(str, query.addresses):
            if interface := await network.interface_for(address):
                found[address] = await network.probe(address, interface) or ""
    except HostError as error:
        return LogBatch(note=str(error))
    return LogBatch(choices={"neighbour": found})


def _units(query: LogQuery, resources: Mapping[str, Resource]) -> dict[str, str]:
    """Map systemd units to the resources that use them.

    The unit names come only from the specs, so a request cannot read the journal of other units.
    """
    from reconciler.adapters.linux.unit_runners import PREFIX

    found = {}
    for name in resources if query.topic == "usage" else query.resources:
        spec = resources[name].spec if name in resources else None
        if spec is not None and spec.system_unit:
            found[spec.system_unit] = name
        elif spec is None or spec.runs_in_unit:
            found[f"{PREFIX}{name}.service"] = name
    return found
