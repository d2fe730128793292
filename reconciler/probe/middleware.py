"""Reads the state of application servers from their management commands and URLs."""

import json
import re
from collections.abc import Callable, Mapping

from reconciler.probe import command, http
from reconciler.probe.answer import Answer
from reconciler.probe.result import Result, Settings, found, peer_of

KEPT_BYTES = 512 * 1024
Verdict = tuple[Result, str]

_STATES = {
    **dict.fromkeys(("running", "started", "alive"), Result.OK),
    **dict.fromkeys(
        ("starting", "resuming", "standby", "init", "restart", "bounce"), Result.STARTING
    ),
    **dict.fromkeys(("stopping", "stop", "suspending", "shutting_down"), Result.STOPPING),
    **dict.fromkeys(("force_suspending", "force_shutting_down"), Result.STOPPING),
    **dict.fromkeys(("not running", "stopped", "down", "shutdown"), Result.DOWN),
    "admin": Result.STARTING,  # WebLogic refuses ordinary users in this state
    "unknown": Result.MISCONFIGURED,  # the tool could not find out, which is no reason to restart
}
_WEBLOGIC_HEALTH = {"ok": Result.OK, "overloaded": Result.BUSY, "failed": Result.ERROR}


async def by_command(settings: Settings, timeout_s: float) -> Answer:
    """Run a management command and evaluate its output.

    Settings: product, names (the components that must run), run (the settings of a command).
    """
    if settings.get("anonymous"):
        return found(Result.DENIED, "the command cannot run without its credentials")
    ran = await command.probe(
        {**settings["run"], "keep": KEPT_BYTES, "success": range(256)}, timeout_s
    )
    output, how = str(ran["output"]), f"{settings['run']['command'][0]}: {ran['reason']}"
    if ran["healthy"] is None:
        return found(Result.MISCONFIGURED, str(ran["reason"]))
    if not ran["healthy"]:
        return found(Result(str(ran.get("result", Result.BAD_ANSWER))), how, output)
    # Unrecognised output, for example from a missing Java, must not restart a running server.
    unclear = (Result.MISCONFIGURED, f"{how}, and its output does not report a state")
    return found(*(_READERS[settings["product"]](output, settings["names"]) or unclear), output)


def _of_states(states: list[tuple[str, str]], names: list[str]) -> Verdict:
    """Evaluate (name, state) pairs. The worst state among the given names counts."""
    known = sorted({name for name, _ in states})
    if missing := [name for name in names if name not in known]:
        return Result.MISCONFIGURED, f"{missing[0]} is not one of the components {', '.join(known)}"
    verdicts = [
        (_STATES.get(state.lower(), Result.ERROR), f"{name} is {state}")
        for name, state in states
        if name in names
    ]
    if failing := [verdict for verdict in verdicts if verdict[0] is not Result.OK]:
        return min(failing, key=lambda verdict: list(Result).index(verdict[0]))
    return Result.OK, ", ".join(text for _, text in verdicts)


def _tuxedo(output: str, names: list[str]) -> Verdict | None:
    """Read the table of tmadmin's `printserver`."""
    if "No bulletin board exists" in output:
        return Result.DOWN, "the application is not booted: no bulletin board exists"
    if "Prog Name" not in output and "a.out Name" not in output:
        return None
    rows = [words for words in map(str.split, output.splitlines()) if len(words) > 3]
    for name in names:
        copies = [" ".join(row[3:]) for row in rows if _is_program(row[0], name)]
        gone = [row for row in copies if re.search(r"\( ?(DEAD|CLEANING|RESTARTING)", row)]
        if len(gone) < len(copies):
            continue
        if any("RESTARTING" in row for row in gone):
            return Result.STARTING, f"server {name} is restarting"
        return Result.DOWN, f"server {name} is not running"
    return Result.OK, f"running: {', '.join(names)}"


def _is_program(shown: str, name: str) -> bool:
    """Return whether `shown`, which tmadmin may have truncated, is the program `name`."""
    return shown in (name, name[:14]) or (shown.endswith("+") and name.startswith(shown[:-1]))


def _websphere(output: str, names: list[str]) -> Verdict | None:
    """Determine the state of WebSphere servers from the message IDs that serverStatus.sh prints."""
    if denied := re.search(r"ADMN0022E|ADMU0002E", output):
        return Result.DENIED, f"the login in soap.client.props was refused ({denied[0]})"
    if "ADMU0522E" in output:
        return Result.MISCONFIGURED, f"the profile has no server {names[0]}"
    if "ADMU0509I" in output:
        return Result.DOWN, f"{names[0]} cannot be reached"
    state = re.search(r'ADMU0508I[^"]{0,200}"[^"]{0,200}"\s+is\s+([A-Z]+)', output)
    return _of_states([(names[0], state[1])], names) if state else None


def _webotx(output: str, names: list[str]) -> Verdict | None:
    """Read the lines of `otxadmin list-domains`."""
    line = r"^(\S+) +(not running|starting|running|stopping|unknown)\b"
    states = re.findall(line, output, re.MULTILINE)
    return _of_states(states, names) if states else None


def _oracle_as(output: str, names: list[str]) -> Verdict | None:
    """Read the table of `opmnctl status`: component, process type, pid, status."""
    if re.search(r"opmn is not running|unable to connect to opmn", output, re.IGNORECASE):
        return Result.DOWN, "OPMN is not running"
    rows = ([cell.strip() for cell in line.split("|")] for line in output.splitlines())
    table = [row for row in rows if len(row) >= 4 and row[3] != "status"]
    states = [(name, row[3]) for row in table for name in dict.fromkeys(row[:2])]
    return _of_states(states, names) if states else None


_READERS: Mapping[str, Callable[[str, list[str]], Verdict | None]] = {
    "tuxedo": _tuxedo,
    "websphere": _websphere,
    "webotx": _webotx,
    "oracle-as": _oracle_as,
}


async def weblogic(settings: Settings, _timeout_s: float) -> Answer:
    """Probe WebLogic through its REST interface, or through the ReadyApp URL if no login is set.

    The settings are the same as for the `http` probe.
    """
    path = "/weblogic/ready"
    if settings.get("user"):
        path = "/management/weblogic/latest/serverRuntime?links=none&fields=state,healthState"
    url = f"{'https' if settings.get('tls') == 'required' else 'http'}://{peer_of(settings)}"
    more = {
        "url": url + path,
        "host": settings["server_name"],
        "headers": {"Accept": "application/json"},
    }
    return await http.ask({**settings, **more}, _judge_weblogic)


def _judge_weblogic(settings: Settings, reply: http.Reply) -> Answer:
    if reply.status != 200:
        result = Result.MISCONFIGURED if reply.status < 500 else Result.ERROR
        return found(Result.STARTING if reply.status == 503 else result, reply.summary, reply.body)
    if not settings.get("user"):
        return found(Result.OK, "the server is ready")
    try:
        runtime = json.loads(reply.body)
        state, health = runtime["state"].upper(), runtime["healthState"]["state"].lower()
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return found(
            Result.BAD_ANSWER, "the response does not report the server's state", reply.body
        )
    result = _STATES.get(state.lower(), Result.ERROR)
    if result is Result.OK or health == "failed":
        result = _WEBLOGIC_HEALTH.get(health, Result.DEGRADED)
    return found(result, f"the server is {state}, its health is {health}", reply.body)
