"""Setup that `test_neighbours.py` shares with other tests."""

from dataclasses import replace

from reconciler.decide.snapshot import Specs


def with_neighbours(specs: Specs, count: int) -> Specs:
    spec = specs.cluster.spec.model_copy(update={"heartbeat_neighbours": count})
    return replace(specs, cluster=specs.cluster.model_copy(update={"spec": spec}))
