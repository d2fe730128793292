"""`wait`: waits until an object reaches a state, or cannot reach that state without an operator."""

import asyncio
import json
from collections.abc import AsyncGenerator, Sequence

import click

from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.cli.grammar import OBJECT
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref, find_ref, parse_ref
from clusterctl.render.rows import NEEDS, document
from clusterctl.text.table import clean
from clusterctl.views.cluster_state import ClusterState, follow
from clusterctl.views.pair import PairState
from reconciler.decide.records import Phase

HEALTHY = "healthy"
_STATES = {
    "Cluster": tuple(str(state) for state in PairState),
    "Group": (*(str(phase) for phase in Phase), HEALTHY),
    "Server": ("online", "suspect", "offline", "fenced", "unknown"),
    "Resource": ("active", "inactive", "partial", "failed", "unknown"),
    "Operation": ("pending", "running", "done", "failed"),
}
LASTING_S = 2.0  # give up only after a person was needed for this long
_ALWAYS = ("exists", "deleted")


@click.command(cls=ClusterCommand)
@click.argument("refs", type=OBJECT, nargs=-1, required=True, metavar="[KIND/]NAME...")
@click.option(
    "--for",
    "wanted",
    multiple=True,
    required=True,
    metavar="STATE",
    help="State to wait for; repeat the option to accept several.",
)
@click.option(
    "--timeout",
    "timeout_s",
    type=SECONDS,
    default=60.0,
    metavar="DURATION",
    help="How long to wait (default 60s).",
)
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext, refs: tuple[str, ...], wanted: tuple[str, ...], timeout_s: float, output: str
) -> ExitCode:
    """Wait until an object is in STATE: a group's phase, a server's state, exists or deleted.

    A group is also healthy if it is online, and each instance that should run does so with the
    current spec. A cluster of two servers is unprotected, armed or protected.

    The object does not have to exist yet. Exit 0 when it is in STATE, 6 if it cannot get there
    without an operator, and 7 on timeout. Several objects must all be in STATE at the same time.
    """
    for text in refs:
        if "/" in text:
            _checked(parse_ref(text), wanted)  # a mistake is named without a cluster

    async def work() -> tuple[list[Ref], ClusterState]:
        async with connected(cli) as connection:
            bare = any("/" not in text for text in refs)
            names = (await connection.repository.read()).objects if bare else {}
            targets = [_checked(find_ref(text, names), wanted) for text in refs]
            watched = Watched(targets[0], frozenset(wanted), targets[1:])
            kinds = {kind for target in targets for kind in NEEDS[target.kind]}
            kinds |= {"Server", "Group"} if "Cluster" in {one.kind for one in targets} else set()
            states = follow(connection, kinds, cli.types())
            try:
                async with asyncio.timeout(timeout_s):
                    return targets, await watched.until_met(states)
            except TimeoutError:
                text = f"not within {timeout_s:g} s: {'; '.join(watched.unmet.values())}"
                look = f"clusterctl describe {min(watched.unmet, default=targets[0]).short}"
                raise Failure(text, ExitCode.TIMEOUT, look) from None

    targets, cluster = asyncio.run(work())
    if output == "json":
        shown = [document(cluster, t) if cluster.exists(t) else {"deleted": True} for t in targets]
        click.echo(json.dumps(shown if len(shown) > 1 else shown[0], indent=2))
        return ExitCode.DONE
    for target in targets:
        click.echo(cli.style.plain(f"{target.short} {cli.style.mark(_state(cluster, target)[0])}"))
    return ExitCode.DONE


def _checked(target: Ref, wanted: Sequence[str]) -> Ref:
    known = (*_STATES.get(target.kind, ()), *_ALWAYS)
    for state in wanted:
        if state not in known:
            hint = "; to limit the wait, use --timeout" if state[:1].isdigit() else ""
            raise click.UsageError(f"no such state: {state} (known: {', '.join(known)}){hint}")
    return target


class Watched:
    """Watches objects until they reach the wanted state.

    `unmet` contains a sentence for each object that has not reached that state.

    Waiting fails only if an unwanted state persists, because a group may be *blocked* briefly
    between two start attempts.
    """

    def __init__(self, target: Ref, wanted: frozenset[str], others: Sequence[Ref] = ()) -> None:
        self._targets = (target, *others)
        self._wanted = wanted
        self.unmet = {ref: f"the state of {ref.short} is not known yet" for ref in self._targets}

    async def until_met(self, states: AsyncGenerator[ClusterState, None]) -> ClusterState:
        """Wait until all objects are in a wanted state, and return the cluster state at that time.

        Raises `Failure` (exit 6) if an object cannot reach that state without an operator.
        """
        final: Failure | None = None
        upcoming: asyncio.Future[ClusterState] | None = None
        loop = asyncio.get_running_loop()
        give_up_at = 0.0
        try:
            while True:
                upcoming = upcoming or asyncio.ensure_future(anext(states))
                left = max(0.0, give_up_at - loop.time()) if final else None
                done, _ = await asyncio.wait({upcoming}, timeout=left)
                if not done and final is not None:
                    raise final
                cluster, upcoming = upcoming.result(), None
                if self._met(cluster):
                    return cluster
                failures = (_hopeless(cluster, ref, text) for ref, text in self.unmet.items())
                before, final = final, next(filter(None, failures), None)
                if final is not None and before is None:
                    give_up_at = loop.time() + LASTING_S
        finally:
            if upcoming is not None:
                upcoming.cancel()
                await asyncio.gather(upcoming, return_exceptions=True)
            await states.aclose()

    def _met(self, cluster: ClusterState) -> bool:
        self.unmet = {}
        for ref in self._targets:
            state, reasons = _state(cluster, ref)
            if HEALTHY in self._wanted and ref.kind == "Group" and state == Phase.ONLINE:
                troubled = (one for one in cluster.group(ref.name).instances if one.needs_attention)
                if not (problems := "; ".join(one.problem for one in troubled)):
                    continue
                reasons = f", but {problems}"
            if state not in self._wanted and (state == "deleted" or "exists" not in self._wanted):
                exists = "does not exist" if state == "deleted" else f"is {state}"
                self.unmet[ref] = clean(f"{ref.short} {exists}{reasons}")
        return not self.unmet


def _state(cluster: ClusterState, ref: Ref) -> tuple[str, str]:
    """Return the object's state and the reasons for it.

    A missing object has the state "deleted".
    """
    if not cluster.exists(ref):
        return "deleted", ""
    if ref.kind == "Cluster" and (pair := cluster.pair):
        return pair.state.value, f" ({pair.missing})" if pair.missing else ""
    status = document(cluster, ref)["status"]
    reasons = "; ".join(status.get("reasons", ()))
    reasons = status["reason"] if "activeOn" in status else reasons
    return str(status.get("phase") or status.get("state") or "exists"), (
        f" ({reasons})" if reasons else ""
    )


def _hopeless(cluster: ClusterState, ref: Ref, text: str) -> Failure | None:
    """Return a `Failure` (exit 6) if only an operator can change the state, otherwise None."""
    if not cluster.exists(ref):
        return None
    if ref.kind == "Operation":
        operation = cluster.records.operations[ref.name]
        if operation.finished_wall is None:
            return None
        return Failure(f"the operation ended: {text} {operation.result}".rstrip(), ExitCode.FAILED)
    if ref.kind == "Resource" and cluster.specs is not None:
        ref = Ref("Group", cluster.specs.resources[ref.name].spec.group)
    if ref.kind != "Group" or not cluster.group(ref.name).needs_person:
        return None
    next_command = cluster.group(ref.name).next_command
    return Failure(f"an operator must intervene: {text}", ExitCode.FAILED, next_command)
