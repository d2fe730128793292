"""Shows a plan and its result, as text and as JSON."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from clusterctl.forecast.preview import Impact
from clusterctl.planning.changes import change_lines, changes_json, short
from clusterctl.planning.outage import Estimate
from clusterctl.planning.plan import Plan, Request
from clusterctl.planning.progress import Outcome
from clusterctl.planning.rules.rule import Hold
from clusterctl.planning.rules.stays_down import STAYS_DOWN
from clusterctl.text.style import Style, Tone
from clusterctl.text.table import clean
from specs.diff import ObjectChange

_TONES = {"+": Tone.OK, "-": Tone.FAILED, "~": Tone.WARNING}


def painted_changes(changes: Sequence[ObjectChange], style: Style) -> list[str]:
    lines = change_lines(changes)
    return [style.plain(style.paint(clean(line), _TONES[mark])) for mark, line in lines]


def plan_lines(plan: Plan, estimates: Mapping[Impact, Estimate], style: Style) -> list[str]:
    """Return the lines that show the changes, their effects, and what blocks them."""
    lines = [*effect_lines(plan, estimates), *plan.consequences]
    if plan.refusal is not None:
        lines += ["apply would refuse this change:"]
        lines += [f"  {one.removeprefix('refused: ')}" for one in plan.refusal.message.split("\n")]
        lines += [f"  next: {plan.refusal.next_command}"]
    return painted_changes(plan.proposal.changes, style) + [style.plain(clean(s)) for s in lines]


def effect_lines(plan: Plan, estimates: Mapping[Impact, Estimate]) -> Iterator[str]:
    for effect in plan.effects:
        outage = (
            f" ({_about(estimates.get(effect))})" if effect.stops_on and effect.starts_on else ""
        )
        if outage and _stays_down(plan, effect):
            outage = " (stays down)"
        yield clean(f"effect: group/{effect.group}: {effect.text}{outage}")
    if plan.is_unforeseeable:
        yield "effect: not known, because no agent is connected to the store; see clusterctl status"
    elif plan.proposal.changes and not plan.effects and not plan.stops:
        yield "effect: nothing that runs is interrupted"


def _stays_down(plan: Plan, effect: Impact) -> bool:
    return Hold(STAYS_DOWN, f"group/{effect.group}", "") in plan.holds


def _about(estimate: Estimate | None) -> str:
    if estimate is None:
        return "the downtime cannot be estimated, because it was never measured"
    basis = "as last measured"
    if estimate.starts > 1:
        basis = f"at worst {_time(estimate.slowest_ms)} in {estimate.starts} starts"
    stop = "" if estimate.stops else ", plus the stop time, which was never measured"
    return f"down for about {_time(estimate.about_ms)}, {basis}{stop}"


def _time(milliseconds: float) -> str:
    return f"{milliseconds / 1000:.1f} s" if milliseconds >= 1000 else f"{milliseconds:.0f} ms"


def listed(names: Sequence[str], most: int) -> str:
    more = f" and {len(names) - most} more" if len(names) > most else ""
    return ", ".join(names[:most]) + more


def remarks(plan: Plan) -> Iterator[str]:
    """Yield the plan's warnings, and a note on stored objects that are not in the spec files."""
    yield from map(str, plan.warnings)
    if others := [short(ref) for ref in plan.not_in_files]:
        yield f"these objects are in the cluster, but not in your files: {listed(others, 5)}"


def apply_command(paths: Sequence[str], request: Request, revision: int) -> str:
    """Return an `apply` command for these files that fails if the specs change meanwhile."""
    words = [word for path in paths for word in ("-f", path)]
    words += ["--source", request.source] if request.source != "cli" else []
    flags = {"--prune": request.prune, "--stop": request.stop, "--force-conflicts": request.force}
    words += [flag for flag, given in flags.items() if given]
    return f"clusterctl apply {shlex.join(words)} --if-revision {revision}"


def plan_json(plan: Plan, estimates: Mapping[Impact, Estimate]) -> dict[str, Any]:
    """Return the JSON document of `plan -o json`."""
    return {
        "revision": plan.revision,
        "changes": changes_json(plan.proposal.changes),
        "effects": effects_json(plan, estimates),
        "interrupts": plan.interrupts,
        "refusal": plan.refusal.message if plan.refusal else None,
        "needsConfirmation": [hold.text for hold in plan.holds],
        "notInFiles": [short(ref) for ref in plan.not_in_files],
        "staysDown": list(plan.stays_down),
        "warnings": [str(warning) for warning in plan.warnings],
    }


def effects_json(plan: Plan, estimates: Mapping[Impact, Estimate]) -> list[dict[str, Any]]:
    return [
        {
            "group": effect.group,
            "kind": str(effect.kind),
            "resources": list(effect.resources),
            "stopsOn": effect.stops_on,
            "startsOn": effect.starts_on,
            **({"servers": list(effect.servers)} if effect.servers else {}),
            "text": effect.text,
            "outage": _estimate_json(estimates[effect])
            if effect in estimates and not _stays_down(plan, effect)
            else None,
        }
        for effect in plan.effects
    ]


def _estimate_json(estimate: Estimate) -> dict[str, float]:
    return {
        "aboutMs": round(estimate.about_ms, 1),
        "slowestMs": round(estimate.slowest_ms, 1),
        "starts": estimate.starts,
        "stops": estimate.stops,
    }


def outcome_line(outcome: Outcome, style: Style) -> str:
    text = clean(f"{outcome.subject} {outcome.text}")
    if outcome.interrupted:
        took = outcome.outage_ms
        text += f", outage {'not measured' if took is None else _time(took)}"
    return style.plain(style.mark(outcome.result, text))


def outcome_json(outcome: Outcome) -> dict[str, Any]:
    return {
        "object": outcome.subject,
        "result": str(outcome.result),
        "text": outcome.text,
        "outageMs": outcome.outage_ms,
    }
