"""Defines the arguments and options that several maintenance commands share."""

import re
import sys
from collections.abc import Callable
from datetime import datetime, time, timedelta
from typing import Any

import click

from clusterctl.actions.maintenance.records import MAX_DURATION_S, MAX_REASON_LENGTH
from clusterctl.cli.global_options import SECONDS
from clusterctl.cli.grammar import reason_option
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from specs.scalars import format_duration


def _short(_ctx: click.Context, _param: click.Parameter, text: str) -> str:
    if len(text) > MAX_REASON_LENGTH:
        raise click.BadParameter(f"the reason must have at most {MAX_REASON_LENGTH} characters")
    return text


comment_option = reason_option("why", "Reason; `clusterctl status` shows it.", callback=_short)
move_back_option = click.option(
    "--move-back", is_flag=True, help="Afterwards, move the groups back to their original servers."
)
stop_groups_option = click.option(
    "--stop-groups", is_flag=True, help="Temporarily stop groups that cannot run on another server."
)
dry_run_option = click.option(
    "--dry-run", is_flag=True, help="Show what would be done, but change nothing."
)
wait_option = click.option(
    "--wait/--no-wait",
    default=True,
    help="Wait until the procedure has finished, and show its progress.",
)


def _checked(_ctx: click.Context, _param: click.Parameter, seconds: float) -> float:
    return within_limits(seconds)


def duration_option(flag: str, name: str, default_s: float, text: str) -> Callable[[Any], Any]:
    shown = f"{text} (default {format_duration(default_s)})."
    return click.option(
        flag,
        name,
        type=SECONDS,
        default=default_s,
        metavar="DURATION",
        callback=_checked,
        help=shown,
    )


step_timeout_option = duration_option(
    "--step-timeout", "step_timeout_s", 900.0, "Timeout for each step"
)


def within_limits(seconds: float) -> float:
    if not 1 <= seconds <= MAX_DURATION_S:
        raise click.BadParameter("expected a time between 1 second and 30 days from now")
    return seconds


def seconds_until(text: str, wall: float) -> float:
    """Parse a duration or a point in time, and return the number of seconds from now.

    The text is a duration (`2h`), a time of day (`18:00`, its next occurrence), or a timestamp
    (`2026-03-01 06:00`). Times are in the local time zone unless they include an offset.
    """
    now = datetime.fromtimestamp(wall)  # noqa: DTZ006 - naive, so that summer time is applied
    try:
        if re.fullmatch(r"\d?\d:\d\d", text):
            end = datetime.combine(now, time.fromisoformat(text.zfill(5)))
            return (end + timedelta(days=end <= now)).timestamp() - wall
        if re.match(r"\d{4}-", text):
            return within_limits(datetime.fromisoformat(text).timestamp() - wall)
    except ValueError as error:
        raise click.BadParameter(f"{text!r}: {error}", param_hint="--until") from None
    return within_limits(SECONDS.convert(text, None, None))


def require_name(name: str, said: str | None) -> None:
    """Raise `Failure` (exit 5) unless the user has confirmed by typing the name again."""
    if said is None and sys.stdin.isatty():
        said = click.prompt(f"Type {name} to continue", err=True)
    if said != name:
        text = f"refused: nothing was done; to continue, add --yes-i-mean {name}"
        raise Failure(text, ExitCode.REFUSED)
