"""Refuses kinds, types and fields that a running agent cannot read.

Such an agent refuses the whole revision and keeps its previous specs, so it would start a group
without what was added. Agents whose session names no features know at most what is listed here.
"""

import shlex

from clusterctl.changes import Proposal
from clusterctl.exit_codes import ExitCode
from clusterctl.failure import Failure
from clusterctl.views.maintenance import older_agents
from clusterctl.views.stored import StoredRecords
from specs.cluster import NEWER_FIELDS
from specs.spec_set import ObjectRef, SpecSet
from specs.yaml_text import newer_form

_OLDER_KINDS = frozenset({"Cluster", "Server", "ServerGroup", "Group", "Resource", "Monitor"})
_OLDER_TYPES = frozenset(
    {"application", "floating-ip", "hybrid-disk", "mirror-disk", "ocf", "script", "shared-disk"}
    | {"address", "custom", "disk", "disk-tur", "http", "hybrid", "mirror", "mirror-connect"}
    | {"ping", "process", "service", "virtual-machine"}
)
_NEWER_FIELDS = {
    "virtual-machine": {"domain"},
    "http": {"on_result", "grace_period", "addresses", "need", "user", "password", "login_retry"}
    | {"expiry_warning", "headers", "body", "token", "expect_headers", "reject_body"},
}


def refuse_beside_older_agents(proposal: Proposal, records: StoredRecords) -> None:
    """Raise `Failure` (5) for the first changed object that some agent could not read."""
    sessions, oldest = sorted(records.sessions.items()), older_agents(records)
    behind = [name for name, one in sessions if not set(NEWER_FIELDS) <= set(one.features)]
    # Types in use may be somebody's own, which are installed on the older servers, too.
    known = _OLDER_TYPES.union(
        (one.spec.type for one in proposal.old.resources.values()),
        (one.spec.type for one in proposal.old.monitors.values()),
    )
    for ref in map(ObjectRef.parse, proposal.texts):
        older = behind if ref.kind == "Cluster" else oldest
        if older and (what := _newer_part(proposal.new, ref, known)):
            item = proposal.new.objects[ref]
            text = f"the agent of {', '.join(older)} is too old for {what}; upgrade it first"
            where = f"{item.source}:{item.line}"
            raise Failure(f"refused: {where}: {text}", ExitCode.REFUSED, "clusterctl agent status")
    _refuse_newer_forms(proposal, records)


def _refuse_newer_forms(proposal: Proposal, records: StoredRecords) -> None:
    """Raise `Failure` (5) for a text at which an agent of the first release would stay on its last
    revision, while the others act on the new one."""
    older = older_agents(records)
    for name, text in proposal.texts.items() if older else ():
        if form := newer_form(text):
            item = proposal.new.objects[ObjectRef.parse(name)]
            raise Failure(
                f"refused: {item.source}:{item.line} has {form}, which the agent of"
                f" {', '.join(older)} is too old to read",
                ExitCode.REFUSED,
                f"clusterctl convert --in-place {shlex.quote(item.source)}",
            )


def _newer_part(specs: SpecSet, ref: ObjectRef, known_types: frozenset[str]) -> str:
    """Name what older agents do not know of this object, or return ""."""
    if ref.kind not in _OLDER_KINDS:
        return f"kind {ref.kind}"
    if ref.kind == "Cluster" and specs.cluster is not None:
        whole = specs.cluster.spec
        used = whole.model_fields_set & set(NEWER_FIELDS)
        return f"field {type(whole).model_fields[min(used)].alias}" if used else ""
    if ref.kind == "Group":
        return "mode: ask" if specs.groups[ref.name].spec.failover.mode == "ask" else ""
    if ref.kind not in ("Resource", "Monitor"):
        return ""
    is_resource = ref.kind == "Resource"
    spec = specs.resources[ref.name].spec if is_resource else specs.monitors[ref.name].spec
    if spec.type not in known_types:
        return f"type {spec.type}"
    used = spec.model_fields_set & _NEWER_FIELDS.get(spec.type, set())
    return f"field {type(spec).model_fields[min(used)].alias}" if used else ""
