"""Validates `ocf` resources against their agents' metadata, which is fetched from the servers.

`apply` and `diff` check the resources that would change.
"""

import re
from collections.abc import Iterator, Mapping

from clusterctl.client.agent_inquiry import ask_for_metadata
from clusterctl.client.connection import Connection
from clusterctl.planning.changes import Proposal
from clusterctl.views.stored import StoredRecords
from reconciler.agent_metadata import seconds_of
from reconciler.decide.records.agent_metadata import AgentAnswer, AgentMetadata, AgentParameter
from reconciler.resources.ocf import Ocf
from specs.errors import SpecErrors, SpecProblem, nearest
from specs.instances import PROMOTABLE
from specs.rules.check import errors_of
from specs.scalars import format_duration
from specs.spec_set import LoadedObject, ObjectRef

PARAMETERS = ("spec", "parameters")

_ALWAYS_KNOWN = ("trace_ra", "trace_dir", "trace_file")
"""Parameters that all agents in Debian's package accept, although none declares them."""

_TRUTHS = ("yes", "true", "1", "on", "no", "false", "0", "off")
_KEYED_BY_NAME = ("heartbeat:pgsqlms", "heartbeat:pgsql")
_SECRET = re.compile(r"(^|_)(pass|passwd|password|passphrase|secret|token|pwd)$")


async def check_agents(
    connection: Connection, proposal: Proposal, records: StoredRecords
) -> tuple[SpecProblem, ...]:
    """Return the warnings about changed resources. Raises `SpecErrors` with all errors."""
    specs = proposal.new
    changed = {
        name: resource.spec
        for name, resource in specs.resources.items()
        if isinstance(resource.spec, Ocf)
        and proposal.affects(name)
        and resource.spec.group in specs.groups
    }
    if not changed:
        return ()
    agents = {spec.agent for spec in changed.values()}
    answers = await ask_for_metadata(connection, agents, records.sessions)
    found = list[SpecProblem]()
    for name, spec in changed.items():
        item = specs.objects[ObjectRef("Resource", name)]
        servers = specs.eligible_servers(spec.group)
        said = {server: answers[server] for server in servers if server in answers}
        found += _problems(item, spec, said)
        found += _data_risks(item, spec, proposal)
        found += _leaves_an_election(item, spec, proposal, records)
    found = list(dict.fromkeys(found))
    found.sort(key=lambda p: (p.file, p.line, p.column, p.path, p.code, p.message))
    if errors := errors_of(found):
        raise SpecErrors(*errors)
    return tuple(found)


def _problems(
    item: LoadedObject, spec: Ocf, said: Mapping[str, AgentAnswer]
) -> Iterator[SpecProblem]:
    """Yield the problems of one OCF resource.

    An agent that is missing on only some servers is not reported here, but by the readiness check.
    """
    for name, value in spec.parameters.items():
        if _SECRET.search(name.lower()) and isinstance(value, str):
            text = "anyone who reads the specs sees this secret; put it into a file of mode 0600"
            text += f" on each server and write {{file: PATH}} for {name}"
            yield item.problem((*PARAMETERS, name), text, "W0625")
    known = [one.agents[spec.agent] for one in said.values() if spec.agent in one.agents]
    if not known:
        reasons = [one.missing[spec.agent] for one in said.values() if spec.agent in one.missing]
        if reasons:
            yield item.problem(("spec", "agent"), reasons[0], "E0106")
            return
        text = f"no server sent metadata for {spec.agent} in time; its parameters were not checked"
        yield item.problem(("spec", "agent"), text, "W0626")
    for number, metadata in enumerate(known):
        if metadata not in known[:number]:
            yield from check_parameters(item, spec, metadata)
            yield from _times(item, spec, metadata)
            yield from _roles(item, spec, metadata)


def _data_risks(item: LoadedObject, spec: Ocf, proposal: Proposal) -> Iterator[SpecProblem]:
    if spec.runs not in PROMOTABLE:
        return
    is_on = str(spec.parameters.get("two_node_mode")).lower() in _TRUTHS[:4]
    if spec.agent == "heartbeat:galera" and is_on:
        text = (
            "the survivor of two servers goes on alone even if it was not synchronised, and the "
            "commits that only its peer has are then lost"
        )
        yield item.problem((*PARAMETERS, "two_node_mode"), text, "W0648", at="key")
    if spec.agent not in _KEYED_BY_NAME or item.ref.name in proposal.old.resources:
        return
    for name, old in proposal.old.resources.items():
        if name in proposal.new.resources or not isinstance(old.spec, Ocf):
            continue
        if old.spec.runs in PROMOTABLE and _database(old.spec) == _database(spec):
            text = (
                f"{spec.agent} records which replicas are current under the name {name}; under a "
                f"new name it could promote an outdated one; keep the name {name}"
            )
            yield item.problem(("metadata", "name"), text, "E0211")


def _leaves_an_election(
    item: LoadedObject, spec: Ocf, proposal: Proposal, records: StoredRecords
) -> Iterator[SpecProblem]:
    """Refuse a new group while the old one is the only record that a primary was lost."""
    old = proposal.old.resources.get(item.ref.name)
    if old is None or old.spec.group == spec.group or not spec.elects_among_replicas:
        return
    change, owned = records.changes.get(old.spec.group), records.groups.get(old.spec.group)
    if change is not None and change.primary and (owned is None or owned.owner is None):
        text = (
            f"the primary on {change.primary} was lost, and has no successor yet; start group "
            f"{old.spec.group} and stop it again before you change the group"
        )
        yield item.problem(("spec", "group"), text, "E0211")


def _database(spec: Ocf) -> tuple[str, str]:
    return spec.agent, str(spec.parameters.get("pgdata", "")).rstrip("/")


def _roles(item: LoadedObject, spec: Ocf, metadata: AgentMetadata) -> Iterator[SpecProblem]:
    has_roles = all(metadata.action(name) for name in ("promote", "demote"))
    if spec.runs in PROMOTABLE and not has_roles:
        text = f"{spec.agent} has no actions promote and demote; use `runs: everywhere`"
        yield item.problem(("spec", "runs"), text, "E0210")
    elif has_roles and spec.runs not in PROMOTABLE:
        text = (
            f"{spec.agent} has the roles primary and replica, but is never promoted; set "
            "`runs: primary-replica` unless you want a single instance without replication"
        )
        yield item.problem(("spec", "agent"), text, "W0647")


def check_parameters(
    item: LoadedObject, spec: Ocf, metadata: AgentMetadata
) -> Iterator[SpecProblem]:
    """Yield the parameters that are unknown to the agent, missing, or invalid."""
    names = [parameter.name for parameter in metadata.parameters]
    for name, value in spec.parameters.items():
        parameter = metadata.parameter(name)
        if parameter is None and name not in _ALWAYS_KNOWN:
            text = f"{spec.agent} has no parameter {name!r}{nearest(name, names)}; "
            text += f"see clusterctl explain resource/ocf:{spec.agent}"
            yield item.problem((*PARAMETERS, name), text, "E0102", at="key")
        if parameter is None or not isinstance(value, str):
            continue
        if expected := _expected(parameter, value):
            text = f"expected {expected}, found {value[:60]!r}"
            yield item.problem((*PARAMETERS, name), text, "E0105")
    for parameter in metadata.parameters:
        if parameter.required and not parameter.default and parameter.name not in spec.parameters:
            what = f" ({parameter.summary})" if parameter.summary else ""
            text = f"{spec.agent} needs the parameter {parameter.name!r}{what}"
            where = PARAMETERS if spec.parameters else ("spec", "agent")
            yield item.problem(where, text, "E0103", at="key")


def _expected(parameter: AgentParameter, value: str) -> str:
    """Return a description of the expected value if `value` is invalid; otherwise ""."""
    if not value:
        return ""  # the same as no value, to agents
    if parameter.kind == "integer" and not re.fullmatch(r"[-+]?[0-9]+", value):
        return "a whole number"
    if parameter.kind == "boolean" and value.lower() not in _TRUTHS:
        return "true or false"
    if parameter.choices and value not in parameter.choices:
        return f"one of {', '.join(parameter.choices)}{nearest(value, parameter.choices)}"
    if parameter.kind in ("second", "time") and not seconds_of(value) and value.strip("0s"):
        return "a time such as 30s"
    return ""


def _times(item: LoadedObject, spec: Ocf, metadata: AgentMetadata) -> Iterator[SpecProblem]:
    depths = sorted({each.depth for each in metadata.actions if each.name == "monitor"})
    if spec.monitor_depth and spec.monitor_depth not in depths:
        text = (
            f"the monitor of {spec.agent} supports the check depths {', '.join(map(str, depths))}"
        )
        yield item.problem(("spec", "monitorDepth"), text, "E0105")
    given = (
        ("startTimeout", spec.start_timeout, "start", 0),
        ("stopTimeout", spec.stop_timeout, "stop", 0),
        ("monitorTimeout", spec.monitor_timeout, "monitor", spec.monitor_depth),
    )
    for field, seconds, name, depth in given:
        action = metadata.action(name, depth)
        if seconds is not None and action is not None and seconds < action.timeout_s:
            advised = format_duration(action.timeout_s)
            text = f"{spec.agent} recommends a timeout of at least {advised} for its {name} action"
            yield item.problem(("spec", field), text, "W0627")
