"""Step 3: quorum and fence devices. Without them a crash waits for a person, who must know that."""

import asyncio
from typing import Any

from clusterctl.console.configure.workspace import Workspace
from clusterctl.console.wizard.servers import doctor, rows_of_kind
from clusterctl.doctor_checks import Result
from clusterctl.exit_codes import ExitCode
from clusterctl.failure import Failure
from clusterctl.fence_devices import check_level

CONSENT = "I accept manual failover"


def _gaps(space: Workspace) -> set[str]:
    gaps = {f"server/{name}" for name, one in space.specs.servers.items() if not one.spec.fencing}
    return gaps | {one.id for one in doctor(space, "witness") if one.result is Result.FAIL}


def lacks_consent(space: Workspace) -> bool:
    return not _gaps(space).issubset(space.draft.unprotected)


async def values(space: Workspace) -> dict[str, Any]:
    levels = {
        name: server.spec.fencing.levels if server.spec.fencing else ()
        for name, server in space.specs.servers.items()
    }
    tests = [
        check_level(space.types, space.connection.clock, name, number, level)
        for name in (levels if "test" in space.posted else ())
        for number, level in enumerate(levels[name])
    ]
    # The tests of the servers say nothing about a device that is only in the draft.
    drafted = {name for name in levels if levels[name] and f"Server/{name}" in space.edits}
    checks = doctor(space, "quorum", "witness", "fencing")
    return {
        "rows": rows_of_kind(space, "Server"),
        "levels": levels,
        "tests": await asyncio.gather(*tests),
        "checks": [check for check in checks if check.subject not in drafted],
        "consent": CONSENT if lacks_consent(space) else "",
    }


async def act(space: Workspace) -> str:
    if "test" in space.posted:
        await space.visit.audit("fence-test", "cluster")
        return ""
    if lacks_consent(space):
        if space.value("consent").lower().split() != CONSENT.lower().split():
            raise Failure(f"to go on like this, type: {CONSENT}", ExitCode.REFUSED)
        await space.change(lambda draft: draft.but(unprotected=tuple(sorted(_gaps(space)))))
    return "/wizard/4"
