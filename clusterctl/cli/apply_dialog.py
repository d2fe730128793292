"""Guides a user through a change: shows the plan, asks, applies, and reports the progress.

`apply`, `edit`, `set` and `rollback` differ only in how they make their plan. Without a terminal,
these commands neither prompt nor wait, because scripts rely on that. A change that needs
confirmation then requires --yes.
"""

import asyncio
import functools
import json
import sys
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields
from typing import Any

import click

from clusterctl.actions.operations import DEFAULT_WAIT_S, who
from clusterctl.cli.global_options import output_option, timeout_option
from clusterctl.cli.grammar import reason_option
from clusterctl.cli.spec_files import RevisionNumber
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure, explained
from clusterctl.client.objects import Ref, find_ref
from clusterctl.forecast.preview import Impact, ImpactKind
from clusterctl.planning.apply import apply_plan, refuse_unconfirmed
from clusterctl.planning.changes import changes_json, guard_half, on_newest, short
from clusterctl.planning.editing import refuse_followed, stored_object
from clusterctl.planning.outage import Estimate, read_estimates
from clusterctl.planning.plan import Plan, interruptions, require_agreed, require_revision, stale
from clusterctl.planning.progress import Outcome, Result, Rollout, store_position
from clusterctl.render import plan as render
from clusterctl.text.table import clean
from clusterctl.views.cluster_state import read_cluster_state
from clusterctl.views.timeline import Step
from reconciler.decide.records import EventRecord
from reconciler.ports.store import StoreError
from reconciler.repository import StoredObject

Planner = Callable[[Connection], Awaitable[Plan]]


@dataclass(frozen=True)
class ApplyOptions:
    """The options shared by all commands that plan and apply a change; see `apply_options`."""

    dry_run: bool
    yes: bool
    message: str
    if_revision: int | None
    wait: bool | None
    wait_timeout: float
    output: str


_OPTIONS = (
    click.option("--dry-run", is_flag=True, help="Run all checks, but change nothing."),
    click.option(
        "-y",
        "--yes",
        is_flag=True,
        help="Apply even if a service stops, stays down or may run twice.",
    ),
    reason_option("message", "Reason for the change; it is recorded with the revision."),
    click.option(
        "--if-revision",
        type=RevisionNumber(0),
        help="Refuse (exit 4) unless the specs are at this revision.",
    ),
    click.option(
        "--wait/--no-wait",
        default=None,
        help="Wait for the resulting stops and starts (default: on a terminal). With --wait, exit "
        "6 if one fails.",
    ),
    timeout_option("wait_timeout", DEFAULT_WAIT_S, "Time to wait for resources to stop and start"),
    output_option("text", "json"),
)


def apply_options(command: Any) -> Any:
    """Add the shared options to a command, which receives them as one value, `options`."""

    @functools.wraps(command)
    def with_options(*args: Any, **given: Any) -> Any:
        options = ApplyOptions(*(given.pop(field.name) for field in fields(ApplyOptions)))
        return command(*args, options=options, **given)

    wrapped: Any = with_options
    for option in reversed(_OPTIONS):
        wrapped = option(wrapped)
    return wrapped


def on_terminal() -> bool:
    """Return whether an operator can see a question and answer it."""
    return sys.stdin.isatty() and sys.stderr.isatty()


async def read_for_editing(cli: CliContext, name: str) -> tuple[Ref, StoredObject]:
    """Read the named object for editing, and return its reference and its stored form.

    Print a notice if the object belongs to another source, because that source may undo the edit.
    """
    async with connected(cli) as connection:
        cluster = await read_cluster_state(connection)
    ref = find_ref(name, cluster.stored.objects)
    item = stored_object(cluster.stored, ref)
    refuse_followed(ref, item, cluster.records)
    if item.source != "cli":
        click.echo(
            f"{ref.short} belongs to source {item.source!r}, and will keep that source", err=True
        )
    return ref, item


class ApplyDialog:
    """Guides the user through one change, from showing its plan to reporting its outcome.

    `reviewed` is true if the user has already seen the plan.

    `revision` is None until the change is stored.
    """

    def __init__(
        self, cli: CliContext, planner: Planner, options: ApplyOptions, *, reviewed: bool = False
    ) -> None:
        self._cli, self._planner, self._options = cli, planner, options
        self._asks = on_terminal() and not (options.yes or options.dry_run)
        self._reviewed = reviewed
        self._waits = on_terminal() if options.wait is None else options.wait
        self._agreed: Plan | None = None
        self._estimates: Mapping[Impact, Estimate] = {}
        self._position = 0
        self.revision: int | None = None

    def run(self) -> ExitCode:
        plan = asyncio.run(self._attempt())
        if self.revision is None:
            # Outside the event loop, where Ctrl-C ends the question at once.
            self._ask(plan)
            asyncio.run(self._attempt())
        return ExitCode.DONE

    def _ask(self, plan: Plan) -> None:
        self._say(map(str, plan.warnings))
        self._say(render.plan_lines(plan, self._estimates, self._cli.style))
        question = "This change stops running resources. Apply it?"
        if plan.only_may_interrupt:
            question = "This change may stop running resources. Apply it?"
        if plan.holds:
            question = "Apply the change despite these consequences?"
        if not click.confirm(question, err=True):
            raise Failure("nothing was applied", ExitCode.REFUSED)
        self._asks, self._agreed = False, plan

    async def _attempt(self) -> Plan:
        """Plan the change, and apply it unless the user must confirm it first."""
        async with connected(self._cli) as connection:
            plan = await on_newest(lambda: self._plan_and_apply(connection))
            if self.revision is not None:
                try:
                    await self._report(connection, plan, self.revision)
                except (OSError, StoreError) as error:
                    cause = explained(error)
                    if cause is None or self.revision == plan.revision:
                        raise
                    text = (
                        f"r{self.revision} is applied, but its rollout could not be tracked: "
                        f"{cause.message}"
                    )
                    counts = self._options.wait or isinstance(error, OSError)
                    code = cause.code if counts else ExitCode.DONE
                    raise Failure(text, code, "clusterctl status") from None
        return plan

    async def _plan_and_apply(self, connection: Connection) -> Plan:
        plan, options = await self._planner(connection), self._options
        self._guard(plan)
        self._estimates = await read_estimates(connection, plan)
        if options.dry_run:
            self.revision = plan.revision
        elif not (self._asks and (plan.holds or (plan.interrupts and not self._reviewed))):
            self._position = await store_position(connection) if self._waits else 0
            self._say(f"stopping {short(ref)} first" for ref in plan.stops)
            self.revision = await apply_plan(
                connection,
                plan,
                author=who(),
                message=options.message,
                stop_timeout_s=options.wait_timeout,
                confirmed=options.yes or self._agreed is not None,
            )
        return plan

    def _guard(self, plan: Plan) -> None:
        require_revision(plan.proposal.stored, self._options.if_revision)
        if plan.refusal is not None:
            raise plan.refusal
        if plan.request.prune and not self._options.yes:
            guard_half(plan.proposal)
        if self._agreed is not None:
            if plan.proposal.changes != self._agreed.proposal.changes:
                raise stale(
                    f"another user applied r{plan.revision} while this command waited for "
                    "confirmation"
                )
            require_agreed(plan, interruptions(self._agreed.effects))
            if new := [hold for hold in plan.holds if hold not in self._agreed.holds]:
                raise stale(f"the cluster has changed since the plan was shown: {new[0].text}")
        elif not (self._asks or self._options.yes):
            refuse_unconfirmed(plan)

    async def _report(self, connection: Connection, plan: Plan, revision: int) -> None:
        options, outcomes = self._options, list[Outcome]()
        if self._agreed is None:
            self._say(map(str, plan.warnings))
        self._say(f"timing: {line}" for line in plan.proposal.timing)
        if plan.rollback_to is not None and (followed := plan.records.sync_status):
            self._say(
                [
                    clean(
                        f"the specs are synchronised from {followed.origin}: revert the "
                        "change in that source, too"
                    )
                ]
            )
        if options.output == "text":
            click.echo("\n".join(self._applied_lines(plan, revision)))
            if self._agreed is None:
                notable = any(e.stops_on or e.kind is ImpactKind.NOWHERE for e in plan.effects)
                self._say(render.effect_lines(plan, self._estimates) if notable else ())
                self._say(map(clean, plan.consequences))
        if self._waits and revision != plan.revision and (plan.effects or options.wait):
            outcomes = await self._follow(connection, plan, revision)
        if options.output == "json":
            click.echo(json.dumps(self._applied_json(plan, revision, outcomes), indent=2))
        else:
            self._say(render.outcome_line(one, self._cli.style) for one in outcomes)
        self._judge(plan, revision, outcomes)

    async def _follow(self, connection: Connection, plan: Plan, revision: int) -> list[Outcome]:
        def show(event: EventRecord) -> None:
            self._say([clean(f"  {event.server}: {Step.of(event).text}")])

        try:
            rollout = Rollout(plan, revision, self._position)
            return await rollout.follow(connection, show, self._options.wait_timeout)
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None  # both watches end for the same reason
        except asyncio.CancelledError:
            text = f"interrupted; r{revision} is applied, and the rollout continues"
            raise Failure(text, ExitCode.INTERRUPTED, "clusterctl status") from None

    def _judge(self, plan: Plan, revision: int, outcomes: Sequence[Outcome]) -> None:
        """Raise `Failure` if the stops and starts that follow the change have failed.

        Such a failure affects the exit code only if --wait was given.
        """
        for result, words, code in (
            (Result.FAILED, "does not run as specified", ExitCode.FAILED),
            (Result.PENDING, "has not acted on the change in time", ExitCode.TIMEOUT),
        ):
            if subject := next((one.subject for one in outcomes if one.result is result), ""):
                look = f"clusterctl why {subject}" if "/" in subject else "clusterctl status"
                undo = f"; to undo the change: clusterctl rollback --to {plan.revision}"
                raise Failure(
                    f"r{revision} is applied, but {subject} {words}",
                    code if self._options.wait else ExitCode.DONE,
                    look + (undo if plan.revision else ""),
                )

    def _applied_lines(self, plan: Plan, revision: int) -> Iterator[str]:
        style, dry_run = self._cli.style, self._options.dry_run
        unseen = plan.proposal.changes if self._agreed is None else ()
        if (back := plan.rollback_to) is not None:
            yield from render.painted_changes(unseen, style)
            yield f"the specs would go back to r{back}" if dry_run else f"r{revision} (as r{back})"
            return
        suffix = " (dry run)" if dry_run else ""
        changes = {short(change.ref): [change] for change in unseen}
        for name, word in _words(plan).items():
            yield f"{name} {word}{suffix}"
            yield from render.painted_changes(changes.get(name, ()), style)[1:]
        yield f"r{revision}{suffix}"

    def _applied_json(self, plan: Plan, revision: int, outcomes: Sequence[Outcome]) -> object:
        return {
            "revision": revision,
            "dryRun": self._options.dry_run,
            "changed": not plan.proposal.nothing,
            "objects": [{"object": name, "change": word} for name, word in _words(plan).items()],
            "timing": list(plan.proposal.timing),
            "warnings": [str(warning) for warning in plan.warnings],
            "staysDown": list(plan.stays_down),
            "changes": changes_json(plan.proposal.changes),
            "effects": render.effects_json(plan, self._estimates),
            "outcomes": [render.outcome_json(outcome) for outcome in outcomes],
        }

    def _say(self, lines: Iterable[str]) -> None:
        style = self._cli.style
        for line in lines:
            click.echo(style.plain(line), err=True)


def _words(plan: Plan) -> dict[str, str]:
    words = {short(ref): plan.proposal.word(ref) for ref in plan.request.given.objects}
    return words | {short(ref): "pruned" for ref in sorted(plan.proposal.removed)}
