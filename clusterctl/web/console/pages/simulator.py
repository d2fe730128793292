"""The page that runs `clusterctl simulate` for the selected faults. It changes nothing."""

import asyncio
import math
from concurrent.futures import ThreadPoolExecutor

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from clusterctl.access.limits import TooOften
from clusterctl.access.roles import Role
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.forecast.outcome import Outcome, simulate
from clusterctl.forecast.scenario import Faults, Subject, history_of, parse_faults
from clusterctl.web.api.visit import visit_of
from clusterctl.web.console.frame.allowance import Allowance, allowance_of
from clusterctl.web.console.frame.moment import Moment
from clusterctl.web.console.frame.render import render
from reconciler.decide.effective_specs import specs_of

SIMULATION_TIMEOUT_S = 20.0
_FAULTS = ("kill", "cut", "no_fence")
# One at a time, and not in the threads of plans and logins: viewers must not hold up operators.
_WORKER = ThreadPoolExecutor(1, "simulator")


def _simulate(subject: Subject, faults: Faults, allowance: Allowance) -> Outcome:
    if seconds := allowance.wait_s:
        raise TooOften(math.ceil(seconds))
    with allowance.charged():
        return simulate(subject, faults)


async def _show(request: Request) -> Response:
    visit = visit_of(request)
    visit.require(Role.VIEWER)
    now = Moment.of(await visit.view(), visit.types)
    state, specs = now.state, specs_of(now.specs, now.state.revision)
    if specs is None:
        raise Failure("no specs have been applied yet", ExitCode.USAGE, "clusterctl apply -f PATH")
    chosen = {name: request.query_params.getlist(name) for name in _FAULTS}
    members = {member.server: member.reachable for member in now.members}
    history = history_of(now.events, state.records)
    subject = Subject(specs, members, state.wall, state.records, history, has_new_specs=False)
    faults = parse_faults(specs, **chosen)
    work = _WORKER.submit(_simulate, subject, faults, allowance_of(visit, "simulator"))
    try:
        async with asyncio.timeout(SIMULATION_TIMEOUT_S):
            outcome = await asyncio.wrap_future(work)
    except TimeoutError:
        text = f"the simulation did not finish within {SIMULATION_TIMEOUT_S:g} s"
        raise Failure(text, ExitCode.TIMEOUT, "clusterctl simulate") from None
    cluster = specs.cluster.spec
    paths = [one.name for one in cluster.networks] + [one.name for one in cluster.heartbeat_paths]
    return render(
        request, "pages/simulator.html", now=now, paths=paths, chosen=chosen, outcome=outcome
    )


ROUTES = [Route("/simulator", _show)]
