"""Checks rules for newly written specs only. Specs stored by an older version stay valid, so they
never block another change; a rollback to them only warns."""

from collections.abc import Collection, Iterator

from specs.errors import SpecProblem
from specs.spec_set import ObjectRef, SpecSet


def check_written(specs: SpecSet, written: Collection[str]) -> Iterator[SpecProblem]:
    """Yield problems for settings that resource types reject in newly written specs.

    Only the resources in `written` are checked. Each is given as `Kind/name`.
    """
    networks = [network.cidr for network in specs.cluster.spec.networks] if specs.cluster else []
    for name, resource in specs.resources.items():
        ref = ObjectRef("Resource", name)
        if str(ref) in written:
            code = "E0332" if resource.spec.is_disk else "E0317"
            for path, message in resource.spec.refusals(networks):
                yield specs.objects[ref].problem(path, message, code)
