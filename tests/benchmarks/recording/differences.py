"""The differences from Pacemaker that are accepted. docs/guides/roles.md lists them for users.

"The agents" are PAF and heartbeat:pgsql, redis and galera.
"""

import re
from dataclasses import replace

from tests.benchmarks.recording.calls import Call, Difference


def _without_numbers(call: Call) -> Call:
    def plain(name: str, value: str) -> str:
        if name.endswith("_uname") and value.strip():
            return " ".join(sorted(value.split(" ")))
        is_numbered = name.endswith("_resource") or name == "clone"
        return re.sub(r"\d+", "N", value) if is_numbered else value

    return replace(call, variables={k: plain(k, v) for k, v in call.variables.items()})


def _one_by_one(call: Call) -> Call | None:
    """The events `return` and `replica fails` compare a single start and stop completely."""
    if call.event not in ("start", "stop") or call.action in ("monitor", "probe"):
        return call
    if call.action.endswith(f"-{call.event}"):
        return None
    return call.without("notify_.*" if call.action == call.event else f"notify_{call.event}_.*")


def _after_a_crash(call: Call) -> Call | None:
    is_left_out = call.event == "crash" and call.action in ("pre-demote", "pre-stop", "post-stop")
    return None if is_left_out else call


def _before_the_apply(call: Call) -> Call | None:
    is_alone = call.variables.get("clone_max") == "1"
    return None if (call.event, call.action) == ("start", "probe") and is_alone else call


def _of(action: str, pattern: str, call: Call) -> Call:
    return call.without(pattern) if call.action == action else call


ACCEPTED = (
    Difference(
        "Instances are numbered and listed in the order of the group's servers. Pacemaker's order "
        "is arbitrary, so no agent can rely on it.",
        _without_numbers,
    ),
    Difference(
        "A server's ID is its name, because there is no corosync. The agents do not read it.",
        lambda call: call.without("on_node_uuid"),
    ),
    Difference(
        "Pacemaker 2.1.5 does not pass `promotable`. The agents' library takes it, or a positive "
        "`master_max`, as the sign of a promotable resource.",
        lambda call: call.without("promotable"),
    ),
    Difference(
        "Instances start and stop one by one, each as a change of its own. Agents get the same "
        "calls from Pacemaker when servers join or leave one by one.",
        _one_by_one,
    ),
    Difference(
        "Of the notifications about a crashed server, only the one after the demotion is sent. "
        "In the others the agents do nothing on a replica, and they would delay the failover.",
        _after_a_crash,
    ),
    Difference(
        "Each server checks its readiness with validate-all, which changes nothing.",
        lambda call: None if call.action == "validate-all" else call,
    ),
    Difference(
        "`apply` probes before the group exists, and so tells of only one instance. The agents "
        "need only a positive `clone_max`.",
        _before_the_apply,
    ),
    Difference(
        "Probes also confirm each start, stop and demotion, and then get the lists of that change. "
        "The agents read no list in a monitor.",
        lambda call: _of("probe", "notify_.*", call),
    ),
    Difference(
        "An action that does not recur gets the interval 0, and Pacemaker passes none. The "
        "agents' libraries take both for the same.",
        lambda call: call.without("interval") if call.variables.get("interval") == "0" else call,
    ),
    Difference(
        "One monitor serves both roles, so it has one interval and is told no role. The agents "
        "find out the role themselves.",
        lambda call: _of("monitor", "role|interval", call),
    ),
)
