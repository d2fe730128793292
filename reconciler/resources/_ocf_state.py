"""Derives the state of an OCF resource from the record of its start, and from its files."""

from reconciler.plugin import Place
from reconciler.ports.driver import Observation, ResourceState
from reconciler.ports.host import HostError, RunnerState, RunnerView
from reconciler.ports.resource_agents import Heard
from reconciler.resources._ocf_answers import (
    SUCCESS,
    explained,
)


async def read_text(place: Place, path: str) -> str:
    """Return a file's text, or "" for one that is missing or binary."""
    try:
        return await place.host.daemons.read(path) or ""
    except (HostError, UnicodeDecodeError):
        return ""


async def until_started(place: Place) -> None:
    """Wait until the OCF agent's `start` action has finished."""
    runners = place.host.runners
    while (await runners.observe(place.name)).state is RunnerState.RUNNING:
        await runners.changed(place.name, RunnerState.RUNNING)


def observation_of(heard: Heard) -> Observation:
    state = ResourceState.ACTIVE if heard.runs else ResourceState.FAILED
    return Observation(state, heard.reason, heard.epoch)


def judge_start(view: RunnerView) -> tuple[ResourceState, str]:
    """Return the resource's state and its reason, derived from the record of its start."""
    match view.state:
        case RunnerState.ABSENT:
            return ResourceState.INACTIVE, ""
        case RunnerState.RUNNING:
            return ResourceState.PARTIAL, "the resource is still starting"
        case RunnerState.STOPPING:
            return ResourceState.PARTIAL, "the resource is being stopped"
        case RunnerState.EXITED if view.exit_code == SUCCESS:
            return ResourceState.ACTIVE, ""
        case RunnerState.EXITED:
            return ResourceState.FAILED, f"its start: {explained(view.exit_code, '')}"
        case _ if view.left is None:
            return (
                ResourceState.UNKNOWN,
                "the supervisor died, and the remaining processes cannot be listed",
            )
        case _:
            return ResourceState.FAILED, "the supervisor died before the start ended"
