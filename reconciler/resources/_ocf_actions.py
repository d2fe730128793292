"""Runs the OCF actions of roles under process supervisors, because they may start daemons.

Each action gets a supervisor of its own. One that still has processes stays until the instance
stops, so that the heartbeat daemon can freeze and kill them.
"""

from dataclasses import replace
from itertools import count

from reconciler.patience import limited
from reconciler.plugin import Place
from reconciler.ports.driver import Permit, ResourceError
from reconciler.ports.host import RunnerState, StopPlan
from reconciler.ports.resource_agents import AgentCall
from reconciler.ports.roles import OnStart
from reconciler.resources._ocf_answers import SUCCESS, explained
from specs.instances import action_name, action_names, is_instance


async def run_supervised(place: Place, call: AgentCall, permit: Permit, on_start: OnStart) -> None:
    """Run the action and wait for it. Raises `ResourceError`, `HostError` or `PermitExpired`."""
    runners = place.host.runners
    await _tidy(place, permit.epoch)
    taken = set(runners.names())
    name = next(n for n in (action_name(place.name, each) for each in count(1)) if n not in taken)
    try:
        async with limited(call.timeout_s):
            await place.host.agents.start(replace(call, supervisor=name), permit)
            if on_start is not None:
                await on_start()
            while (view := await runners.observe(name)).state is RunnerState.RUNNING:
                await runners.changed(name, RunnerState.RUNNING)
    except TimeoutError:
        await runners.kill(name, permit.epoch)
        raise ResourceError(f"its {call.action} took longer than {call.timeout_s:g} s") from None
    if view.exit_code != SUCCESS:
        told = explained(view.exit_code, runners.log_tail(name))
        raise ResourceError(f"its {call.action}: {told}", retry=False)


async def _tidy(place: Place, epoch: int) -> None:
    """Remove the supervisors of earlier actions that have no processes left."""
    runners = place.host.runners
    for name in action_names(place.name, runners.names()):
        view = await runners.observe(name)
        if view.state is RunnerState.EXITED and not view.is_held:
            await runners.stop(name, epoch, StopPlan(grace_s=0.0))


async def kill_running(place: Place, epoch: int) -> None:
    """Kill an action that was interrupted, so that it cannot complete after a stop."""
    runners = place.host.runners
    for name in action_names(place.name, runners.names()):
        if (await runners.observe(name)).state is RunnerState.RUNNING:
            await runners.kill(name, epoch)


async def kill_all(place: Place, epoch: int) -> None:
    """Kill the daemons that earlier actions have started, too."""
    for name in action_names(place.name, place.host.runners.names()):
        await place.host.runners.kill(name, epoch)


def has_any(place: Place) -> bool:
    return is_instance(place.name) and bool(action_names(place.name, place.host.runners.names()))


async def is_acting(place: Place) -> bool:
    """Return whether an action still runs, such as one that an earlier cluster agent began."""
    runners = place.host.runners
    names = action_names(place.name, runners.names())
    return any([(await runners.observe(name)).state is RunnerState.RUNNING for name in names])


async def stop_all(place: Place, epoch: int, plan: StopPlan) -> None:
    for name in action_names(place.name, place.host.runners.names()):
        await place.host.runners.stop(name, epoch, plan)
