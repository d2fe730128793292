"""Keeps the resources of a derived group from starting, or restarting, at the wrong time."""

from collections.abc import Callable, Mapping

from reconciler.decide.roles.derived import RoleSpec
from reconciler.loops.state import AgentState
from reconciler.ports.driver import PermitExpired
from specs.diff import disturbs
from specs.instances import instance_name, is_instance, plain_name
from specs.resource import Resource


def pinned(
    specified: Mapping[str, Resource], held: Mapping[str, Resource], has_run: Callable[[str], bool]
) -> dict[str, Resource]:
    """Return the instances that keep their older spec until the coordinator restarts them.

    A changed `runs` applies at once, because instances of different kinds cannot work together.
    """
    return {
        name: old
        for name, old in held.items()
        if is_instance(name) and name in specified and has_run(name)
        if old.spec.runs == specified[name].spec.runs and disturbs(old, specified[name])
    }


def require_no_twin(state: AgentState, resources: Mapping[str, Resource]) -> None:
    """Raise `PermitExpired` while one of these still runs here with an earlier value of `runs`."""
    for name, resource in resources.items():
        group = resource.spec.group
        if is_instance(name):
            twin = state.held_resources(plain_name(group)).get(plain_name(name))
        else:
            twin = state.held_resources(instance_name(group, state.me)).get(
                instance_name(name, state.me)
            )
        if twin is not None and not any(isinstance(r.spec, RoleSpec) for r in (twin, resource)):
            raise PermitExpired(
                f"{plain_name(name)} must first stop, because its `runs` has changed"
            )
