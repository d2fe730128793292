"""Saves a plan to a file, and rebuilds it from that file unless it is stale.

The file contains the objects and their scripts, so applying it does not need the original spec
files.
"""

import json
import shlex
from collections.abc import Iterable
from pathlib import Path
from typing import Literal

from pydantic import ValidationError

from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.saved_file import save_file
from clusterctl.planning.plan import Plan, Request, interruptions, make_plan, require_agreed, stale
from reconciler.spec_revisions import StoredObject, StoredSet, digest_of, load_stored
from specs.document import Model
from specs.loading.load import TypeCatalogue

MAX_PLAN_BYTES = 64 * 2**20


class SavedPlan(Model):
    """A plan as saved in a file.

    `base` is a digest of the specs at `revision`. It is needed because a restored store reuses
    revision numbers. `checksum` detects damage and manual edits; it is not a signature.
    """

    format: Literal["clusterctl-plan/1"] = "clusterctl-plan/1"
    cluster: str
    revision: int
    base: str
    source: str
    prune: bool
    force: bool
    stop: bool
    interruptions: list[tuple[str, ...]]
    texts: dict[str, str]
    files: dict[str, dict[str, str]]
    checksum: str = ""

    def digest(self) -> str:
        content = self.model_dump(mode="json", exclude={"checksum"})
        return digest_of(json.dumps(content, sort_keys=True).encode())


def save_plan(plan: Plan, cluster: str, path: Path) -> None:
    """Write the plan atomically. Raises `OSError`."""
    request, given = plan.request, plan.request.given.objects
    saved = SavedPlan(
        cluster=cluster,
        revision=plan.revision,
        base=_digest(plan.proposal.stored),
        source=request.source,
        prune=request.prune,
        force=request.force,
        stop=request.stop,
        interruptions=sorted(interruptions(plan.effects)),
        texts={str(ref): item.text for ref, item in given.items()},
        files={str(ref): dict(item.files) for ref, item in given.items() if item.files},
    )
    text = saved.model_copy(update={"checksum": saved.digest()}).model_dump_json(indent=2)
    # Escape the API's name, so that a plan saved beside the specs is not mistaken for a spec.
    text = text.replace("clusterctl/v", "clusterctl\\u002fv")
    save_file(path, text + "\n", SavedPlan)


def read_plan(path: Path) -> SavedPlan:
    """Read a saved plan. Raises `OSError`, or `Failure` (2) if the file is anything else."""
    with path.open("rb") as file:
        data = file.read(MAX_PLAN_BYTES)
    again = "clusterctl plan -f PATH --save FILE"
    try:
        saved = SavedPlan.model_validate_json(data)
    except ValidationError:
        text = f"{path} is not a complete saved plan of at most {MAX_PLAN_BYTES // 2**20} MiB"
        raise Failure(text, ExitCode.USAGE, again) from None
    if saved.checksum != saved.digest():
        raise Failure(f"{path} was changed after it was saved", ExitCode.USAGE, again)
    return saved


def refuse_plans(paths: Iterable[str]) -> None:
    """Raise `Failure` (2) for a saved plan that is given in place of specs."""
    for path in paths:
        try:
            is_plan = Path(path).is_file() and read_plan(Path(path))
        except (Failure, OSError):
            continue
        if is_plan:
            instead = f"clusterctl apply --plan {shlex.quote(path)}"
            raise Failure(f"{path} is a saved plan, not a file of specs", ExitCode.USAGE, instead)


async def plan_again(connection: Connection, saved: SavedPlan, types: TypeCatalogue) -> Plan:
    """Return the saved plan, checked against the cluster as it is now.

    Raises `Failure` (4) if the specs have changed, or if the plan would now cause other
    interruptions than when it was saved.
    """
    if saved.cluster != connection.settings.cluster:
        raise stale(f"it is for cluster {saved.cluster}, not for {connection.settings.cluster}")
    stored = await connection.repository.read()
    if stored.revision != saved.revision:
        raise stale(f"it was made at r{saved.revision}, and the specs are at r{stored.revision}")
    if _digest(stored) != saved.base:
        raise stale(f"r{saved.revision} of this store has different specs from the plan's base")
    objects = {
        name: StoredObject(text, saved.source, "", saved.files.get(name, {}))
        for name, text in saved.texts.items()
    }
    given = load_stored(StoredSet(saved.revision, objects), types)
    request = Request(given, saved.source, saved.prune, saved.force, saved.stop, saved.revision)
    plan = await make_plan(connection, request, types)
    require_agreed(plan, saved.interruptions)
    return plan


def _digest(stored: StoredSet) -> str:
    parts = {name: (o.sha256, o.source, dict(o.files)) for name, o in stored.objects.items()}
    return digest_of(json.dumps(parts, sort_keys=True).encode())
