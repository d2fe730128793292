"""Computes the effective fence levels of a server."""

import math
from typing import Any

from reconciler.decide.snapshot import Specs
from specs.cluster import CLOCK_DRIFT, MOST_TURNS
from specs.scalars import parse_duration

PILL = "poison-pill"
PILL_TIMEOUT_S = 60.0
MAX_PILL_S = 300.0


def levels_in_force(specs: Specs, server: str) -> tuple[dict[str, Any], ...]:
    """Return the server's fence levels with their effective timeouts.

    Fencing by poison pill waits for the server's watchdog. If `stallTolerance` extends the
    watchdog's timeout, the timeout of such a level is extended by the same amount.
    """
    found = specs.servers.get(server)
    if found is None or found.spec.fencing is None:
        return ()
    levels, watchdog = found.spec.fencing.levels, found.spec.watchdog
    if watchdog is None:
        return levels
    # The victim's device is not known here. The pill itself waits only as long as was promised.
    longer_s = specs.timing.watchdog_timeout(watchdog.timeout, MOST_TURNS) - watchdog.timeout
    if not longer_s:
        return levels
    added_s = longer_s * (1 + CLOCK_DRIFT) / (1 - CLOCK_DRIFT)
    return tuple(_prolonged(one, added_s) if one.get("type") == PILL else one for one in levels)


def _prolonged(level: dict[str, Any], added_s: float) -> dict[str, Any]:
    written = level.get("timeout")
    timeout_s = PILL_TIMEOUT_S if written is None else parse_duration(str(written))
    return {**level, "timeout": f"{math.ceil(min(MAX_PILL_S, timeout_s + added_s))}s"}
