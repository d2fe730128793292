"""Wizard step 3: checks quorum and fence devices.

The user is warned that without them, recovery from a crash needs an operator.
"""

import asyncio
import json
from typing import Any

from clusterctl.actions.fencing import check_level
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.views.pair import PairState, protection
from clusterctl.web.console.configure.worker import in_worker
from clusterctl.web.console.configure.workspace import Workspace
from clusterctl.web.console.wizard.servers import doctor, rows_of_kind

CONSENT = "I accept manual failover"


def _gaps(space: Workspace) -> set[str]:
    gaps = {f"server/{name}" for name, one in space.specs.servers.items() if not one.spec.fencing}
    pair = protection(space.specs, space.records)
    is_protected = pair is not None and pair.state is PairState.PROTECTED
    return gaps | {"witness"} if len(space.view.members) < 3 and not is_protected else gaps


def lacks_consent(space: Workspace) -> bool:
    return not _gaps(space).issubset(space.draft.unprotected)


def _levels(space: Workspace) -> dict[str, tuple[dict[str, Any], ...]]:
    return {
        name: server.spec.fencing.levels if server.spec.fencing else ()
        for name, server in space.specs.servers.items()
    }


async def _test(space: Workspace) -> list[dict[str, Any]]:
    """Test the login to each fence device in the draft, and return the results.

    The test sends a password file to a host that only the draft names, and leaves no revision as a
    trace. So it requires the user's password, and is recorded in the audit log.
    """
    await space.visit.require_password()
    space.visit.site.changes.take(space.visit.caller.name)
    levels = [(name, *one) for name, own in _levels(space).items() for one in enumerate(own)]
    for name, _, level in levels:
        await space.visit.audit("fence-test", f"server/{name}", json.dumps(level))
    tests = (check_level(space.types, space.connection.clock, *one) for one in levels)
    return await asyncio.gather(*tests)


async def values(space: Workspace) -> dict[str, Any]:
    levels = _levels(space)
    # The tests of the servers say nothing about a device that is only in the draft.
    drafted = {name for name in levels if levels[name] and f"Server/{name}" in space.edits}
    checks = await in_worker(doctor, space, "quorum", "witness", "pair", "fencing")
    return {
        "rows": rows_of_kind(space, "Server"),
        "levels": levels,
        "tests": space.request.scope.get("fence_tests", ()),
        "checks": [check for check in checks if check.subject not in drafted],
        "consent": CONSENT if lacks_consent(space) else "",
    }


async def act(space: Workspace) -> str:
    if "test" in space.posted:
        space.request.scope["fence_tests"] = await _test(space)
        return ""
    if lacks_consent(space):
        if space.value("consent").lower().split() != CONSENT.lower().split():
            raise Failure(f"to continue anyway, type: {CONSENT}", ExitCode.REFUSED)
        await space.change(lambda draft: draft.but(unprotected=tuple(sorted(_gaps(space)))))
    return "/wizard/4"
