"""Wizard step 4: creates a group from a template, which is a recipe of `clusterctl create`."""

import asyncio
from collections.abc import Sequence
from typing import Any

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.edits import Content
from clusterctl.planning.rules.readiness_rules import Answers, ask_servers
from clusterctl.recipes._answers import all_recipes, answered
from clusterctl.recipes._facts import Facts
from clusterctl.views.readiness import reports
from clusterctl.web.console.configure.listing import Row, family_of
from clusterctl.web.console.configure.worker import in_worker
from clusterctl.web.console.configure.workspace import Workspace
from specs.loading.load import Source, load
from specs.resource import Resource

_CHOICES = {"units": "unit", "unit": "unit", "mirror": "disk", "shared": "disk"}


def group_rows(space: Workspace, *kinds: str) -> list[Row]:
    """Return the objects of the wizard's group."""
    rows = family_of(f"Group/{space.draft.group}", space.rows) if space.draft.group else []
    return [row for row in rows if row.ref.kind in kinds or not kinds]


def _chosen(space: Workspace) -> str:
    return space.query("template") if space.query("template") in all_recipes() else "web"


async def values(space: Workspace) -> dict[str, Any]:
    return {
        "rows": group_rows(space, "Group"),
        "recipes": all_recipes(),
        "chosen": _chosen(space),
        "kinds": _CHOICES,
    }


def _facts(space: Workspace) -> Facts:
    """Return the cluster facts that a recipe needs, for use in the worker thread.

    Ports that the draft uses count as taken.
    """
    loop = asyncio.get_running_loop()

    def ask(resources: Sequence[Resource]) -> Answers:
        asking = ask_servers(space.connection, resources, space.records)
        return asyncio.run_coroutine_threadsafe(asking, loop).result()

    return Facts(space.types, space.specs, space.records.mirrors, ask, reports(space.records))


async def act(space: Workspace) -> str:
    if (existing := space.value("existing")) in space.specs.groups:
        await space.change(lambda draft: draft.but(group=existing))
        return "/wizard/5"
    answers = {name: " ".join(texts) for name, texts in space.posted.items()}
    text = await in_worker(answered, all_recipes()[_chosen(space)], answers, _facts(space))
    given = load([Source("recipe", text.encode())], space.types)
    made = {str(ref): Content.of(item) for ref, item in given.objects.items()}
    for name, content in made.items():
        if space.contents.get(name, content) != content:
            text = f"{name.lower()} exists already; choose another name"
            raise Failure(text, ExitCode.CONFLICT)
    await space.save(made, group=min(given.groups))
    return "/wizard/5"
