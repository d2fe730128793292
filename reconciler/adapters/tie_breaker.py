"""Probes a pair's tie-breaker targets (`pair.targets`) with the ping and HTTP monitor types."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from reconciler.plugin import Registry
from reconciler.ports.probes import ProbeUnavailable, Sample
from specs.document import Metadata
from specs.monitor import Monitor

TIMEOUT = "1s"
ANY_STATUS = "100-599"


async def reaches_any(
    registry: Registry, sample: Callable[[Monitor], Awaitable[Sample]], targets: Sequence[str]
) -> bool:
    """Return whether one of these addresses or URLs answers. Any HTTP status is an answer."""

    async def answers(target: str) -> bool:
        fields: dict[str, object] = {"type": "ping", "addresses": [target]}
        if "://" in target:
            fields = {"type": "http", "url": target, "method": "HEAD", "verifyTls": False}
            fields["expectStatus"] = [ANY_STATUS]
        model = registry.monitor_model(str(fields["type"]))
        if model is None:
            return False
        fields |= {"target": "server", "timing": "always", "timeout": TIMEOUT}
        try:
            spec = model.model_validate(fields)
            found = await sample(Monitor(metadata=Metadata(name="tie-breaker"), spec=spec))
        except (ProbeUnavailable, ValueError):
            return False
        return found.healthy is True

    return any(await asyncio.gather(*map(answers, targets)))
