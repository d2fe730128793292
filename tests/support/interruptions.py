"""Stalls a server of a lab, or cuts its links, for a given time."""

import time

from clusterctl.lab import faults, plan


def interrupt(lab: plan.Plan, server: str, seconds: float, *, stall: bool) -> None:
    """Freeze the server as a hypervisor does, or cut it from both networks."""
    node = lab.server(server)
    if stall:
        faults.pause(lab, node)
    else:
        faults.cut(lab, [faults.Cut(server, "private"), faults.Cut(server, "public")])
    try:
        time.sleep(seconds)
    finally:
        faults.resume(lab, node) if stall else faults.heal(lab)
