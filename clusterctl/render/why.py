"""Prints an explanation: first the answer, then its reasons, then the timeline."""

from datetime import UTC, datetime

from clusterctl.language import _, translated
from clusterctl.render.instances import instance_lines
from clusterctl.text.columns import padded, width
from clusterctl.text.style import Style
from clusterctl.text.table import clean, table
from clusterctl.text.translating import phrases, verbatim
from clusterctl.views.why import Explanation
from reconciler.decide.wall_time import clock_time


def why_lines(told: Explanation, style: Style) -> list[str]:
    where = f" on {told.where}" if told.where else ""
    lines = [f"{told.subject}  {style.mark(told.state)}{translated(clean(where))}"]
    rows = [("because", text) for text in told.because]
    rows.append(("decided", _decided(told)))
    rows.append(("proof", told.proof))
    rows += [(key, value) for key, value in told.more.items()]
    rows.append(("next", told.next_command))
    rows = [(translated(key), phrases(clean(text))) for key, text in rows if text]
    widest = max((width(key) for key, _text in rows), default=0)
    before = ""
    for key, text in rows:
        lines.append(verbatim(f"  {padded('' if key == before else key, widest)}  {text}"))
        before = key
    if told.instances:
        lines += ["", *(f"  {line}" for line in instance_lines(told.instances, style))]
    if told.candidates:
        lines += ["", *(f"  {line}" for line in _candidates(told, style))]
    if told.steps:
        lines += ["", *(f"  {line}" for line in _timeline(told))]
    return lines


def _decided(told: Explanation) -> str:
    if not told.decided:
        return ""
    at = ""
    if told.decided_wall:
        stamp = datetime.fromtimestamp(told.decided_wall, UTC)
        at = f", {stamp.strftime('%Y-%m-%d %H:%M:%S.%f')[:-3]}Z"
    by = translated(f" by {told.decided_by}") if told.decided_by else ""
    return told.decided + at + by


def _candidates(told: Explanation, style: Style) -> list[str]:
    rows = []
    for candidate in told.candidates:
        word = (
            "chosen" if candidate.server == told.chosen else "fit" if candidate.eligible else "no"
        )
        state = {"chosen": "ok", "fit": "inactive", "no": "failed"}[word]
        reason = translated(clean(candidate.reason))
        rows.append((candidate.server, style.mark(state, word), reason))
    wall = told.candidates_wall
    heading = _("REASON AT {time}", time=clock_time(wall)) if wall else "REASON"
    return table(("SERVER", "CHOICE", heading), rows)


def _timeline(told: Explanation) -> list[str]:
    began = before = told.steps[0].at_wall
    rows = []
    for step in told.steps:
        at, after = (step.at_wall - began) * 1000, (step.at_wall - before) * 1000
        rows.append((f"{at:.0f}", f"+{after:.0f}", step.server, clean(step.text)))
        before = step.at_wall
    return table(("MS", "AFTER", "BY", "WHAT"), rows)
