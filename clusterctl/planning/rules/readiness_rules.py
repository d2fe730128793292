"""Asks the servers which prerequisites of new or changed resources they lack, before an apply.

This only warns: a report may be wrong, and somebody may install what is missing a moment later.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from clusterctl.client.connection import Connection
from clusterctl.client.requests import inquire
from clusterctl.planning.changes import Proposal
from clusterctl.views.readiness import reports, unready
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import Session
from reconciler.decide.records.readiness import Findings, Inquiry, Lack, LackCode, ServerReadiness
from specs.errors import SpecProblem
from specs.instances import ONCE, plain_name
from specs.resource import Resource
from specs.spec_set import ObjectRef, SpecSet

REPLY_TIMEOUT_S = 3.0
"""Servers that have not answered by then are named. A healthy one takes about 0.1 s."""

LARGEST = 1 << 20
"""Size limit of a request, set by the store.

Larger sets of scripts are checked only after the apply.
"""

Answers = Mapping[str, Mapping[str, Sequence[Lack]]]
"""The missing prerequisites of each server, by resource."""


@dataclass(frozen=True)
class Survey:
    """The result of a prerequisite check: the resources, responses and unresponsive servers."""

    resources: Sequence[Resource]
    answers: Answers
    silent: Sequence[str]
    findings: Mapping[str, Mapping[str, Findings]] = field(default_factory=dict)


async def survey_servers(
    connection: Connection, proposal: Proposal, records: StoredRecords
) -> Survey:
    """Ask the servers for missing prerequisites of the resources that the proposal affects."""
    changed = [
        resource
        for name, resource in proposal.new.resources.items()
        if proposal.affects(name) or f"Group/{resource.spec.group}" in proposal.texts
    ]
    return await _ask(connection, changed, records) if changed else Survey((), {}, ())


async def ask_servers(
    connection: Connection, resources: Sequence[Resource], records: StoredRecords
) -> Answers:
    """Ask the servers for missing prerequisites of resources, which need not be in a group."""
    return (await _ask(connection, resources, records)).answers


def reports_after(
    proposal: Proposal, records: StoredRecords, survey: Survey
) -> dict[str, ServerReadiness]:
    """Return, by server, the readiness report that it is expected to publish after the change."""
    old, new = proposal.old.resources, proposal.new.resources
    freed, found = _freed_ports(proposal, records), {}
    for server, report in reports(records).items():
        lacks: dict[str, tuple[Lack, ...]] = {}
        for reported in report.checked:
            if (name := plain_name(reported)) in new and old.get(name) == new[name]:
                lacks[name] = (*lacks.get(name, ()), *report.lacks.get(reported, ()))
        for name, answer in survey.answers.get(server, {}).items():
            lacks[name] = tuple(one for one in answer if one not in freed[server])
        checked = {name: new[name].spec.group for name in lacks if name in new}
        found[server] = report.model_copy(update={"checked": checked, "lacks": lacks})
    return found


def check_readiness(
    proposal: Proposal, records: StoredRecords, survey: Survey
) -> tuple[SpecProblem, ...]:
    """Return a warning for each server that lacks a prerequisite of a changed resource.

    An additional warning names the servers that did not answer, so that they are not assumed to be
    ready.
    """
    specs, changed = proposal.new, survey.resources
    freed, problems = _freed_ports(proposal, records), []
    for resource in changed:
        name, group = resource.metadata.name, resource.spec.group
        known = {
            server: _as_report(resource, records.sessions[server], said[name], freed[server])
            for server, said in survey.answers.items()
            if name in said and server in specs.eligible_servers(group)
        }
        item = specs.objects[ObjectRef("Resource", name)]
        problems += [
            item.problem(("spec",), str(found), "W0628", at="key")
            for found in unready(group, replace(records, server_readiness=known))
        ]
    return tuple(problems + _unanswered(specs, changed, survey.silent))


def _unanswered(
    specs: SpecSet, changed: Sequence[Resource], silent: Iterable[str]
) -> list[SpecProblem]:
    """Return a warning about servers that did not respond.

    It is attached to the first changed resource that such a server may have to start.
    """
    for resource in changed:
        servers = [s for s in silent if s in specs.eligible_servers(resource.spec.group)]
        if servers:
            item = specs.objects[ObjectRef("Resource", resource.metadata.name)]
            text = (
                f"{' and '.join(servers)} did not report missing prerequisites within "
                f"{REPLY_TIMEOUT_S:g} s; clusterctl status will show them later"
            )
            return [item.problem(("spec",), text, "W0629", at="key")]
    return []


def _freed_ports(proposal: Proposal, records: StoredRecords) -> defaultdict[str, set[Lack]]:
    """Return, by server, the ports that become free because this change stops their resources."""
    freed = defaultdict[str, set[Lack]](set)
    for name in (ref.name for ref in proposal.leaving if ref.kind == "Resource"):
        spec = proposal.old.resources[name].spec
        owned, served = records.groups.get(spec.group), getattr(spec, "started_when", None)
        if served and owned and owned.owner and name not in owned.stopped_resources:
            port = Lack(code=LackCode.PORT, name=f"{served.address}:{served.port}")
            others = records.instances_of.get(spec.group, []) if spec.runs != ONCE else []
            for server in (owned.owner, *others):
                freed[server].add(port)
    return freed


def _as_report(
    resource: Resource, session: Session, lacks: Sequence[Lack], freed: set[Lack]
) -> ServerReadiness:
    """Convert a response to a readiness report, as if the resource were applied.

    Problems that `device_rules` warns about are omitted.
    """
    name, disks = resource.metadata.name, {use.name for use in resource.spec.uses()}
    return ServerReadiness(
        server=session.server,
        boot_id=session.boot_id,
        checked={name: resource.spec.group},
        lacks={name: tuple(one for one in lacks if one.name not in disks and one not in freed)},
    )


def _as_written(resource: Resource) -> dict[str, object]:
    """Return the resource without unset fields, which an older agent might not know."""
    unset = type(resource.spec).model_fields.keys() - resource.spec.model_fields_set - {"type"}
    return resource.model_dump(mode="json", by_alias=True, exclude={"spec": unset})


async def _ask(
    connection: Connection, resources: Sequence[Resource], records: StoredRecords
) -> Survey:
    """Return the answers by server, and the servers that gave none.

    Agents that never report their readiness are not asked.
    """
    inquiry = Inquiry(resources={r.metadata.name: _as_written(r) for r in resources})
    asked = sorted(reports(records))
    if not asked or len(inquiry.to_bytes()) > LARGEST:
        return Survey(resources, {}, ())
    findings: dict[str, Mapping[str, Findings]] = {}

    async def read(server: str, name: str) -> Mapping[str, Sequence[Lack]] | None:
        found = await connection.store.get(connection.keys.server_readiness(server))
        report = ServerReadiness.from_bytes(found.value) if found else None
        if report and name not in report.answers:
            return None
        findings[server] = report.findings.get(name, {}) if report else {}
        return report.answers[name] if report else {}

    answers = await inquire(connection, lambda _: inquiry, asked, read, REPLY_TIMEOUT_S)
    return Survey(resources, answers, [name for name in asked if name not in answers], findings)
