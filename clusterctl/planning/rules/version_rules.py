"""Refuses kinds, types and fields that a running agent cannot read.

Such an agent would reject the whole revision and keep its previous specs, so it would start a group
without the additions. Agents publish which fields they support. Two older releases did not, so
`released/` lists their fields, as computed by `specs.vocabulary.vocabulary_of`.
"""

import json
import shlex
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path

from pydantic.alias_generators import to_camel

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.changes import Proposal
from clusterctl.planning.rules.rule import Change, Hold
from clusterctl.views.maintenance import older_agents
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import Session
from reconciler.decide.records.maintenance import FEATURE
from reconciler.plugin import installed
from reconciler.vocabulary import vocabulary_id
from specs.catalogue import TypeCatalogue
from specs.cluster import NEWER_FIELDS
from specs.loading.yaml_text import Text, newer_form, parse
from specs.spec_set import LoadedObject, ObjectRef, SpecSet
from specs.vocabulary import Vocabulary, needs_of, understands


def refuse_beside_older_agents(
    proposal: Proposal, records: StoredRecords, types: TypeCatalogue
) -> None:
    """Raise `Failure` (5) for the first changed object that some agent could not read."""
    others = [
        one for _, one in sorted(records.sessions.items()) if one.vocabulary != vocabulary_id()
    ]
    published = {one.server: _published(one, records) for one in others}
    known = {one.server: published[one.server] or _assumed(one) for one in others}
    foreign = _foreign_types(proposal.old) if others else set()
    for item, topic, term in _needs(proposal, types) if others else ():
        asked = (one for one in others if published[one.server] or topic not in foreign)
        if unable := [one for one in asked if not understands(known[one.server], topic, term)]:
            is_sure = any(published[one.server] or not one.vocabulary for one in unable)
            raise _refusal(item, unable, topic, term, is_sure=is_sure)
    _refuse_newer_forms(proposal, records)


def check_absent_agents(change: Change) -> Iterator[Hold]:
    """Require confirmation for specs that an offline server's last agent could not read.

    They are not refused, because that server may be upgraded meanwhile, or never return.
    """
    proposal, records = change.proposal, change.records
    for server in sorted(proposal.new.servers.keys() - records.sessions.keys()):
        if (known := _last_known(server, records)) is None:
            continue
        foreign = _foreign_types(proposal.old) - known.keys()
        for _, topic, term in _needs(proposal, change.types):
            if topic not in foreign and not understands(known, topic, term):
                text = f"{server} is offline, and its last agent was too old for "
                text += f"{_in_words(topic, term)}: it would start nothing until it is upgraded"
                yield Hold("older-agent", f"server/{server}", text)
                break


def _last_known(server: str, records: StoredRecords) -> Vocabulary | None:
    status, record = records.server_status.get(server), records.server_vocabulary.get(server)
    if status is not None and status.version == "0.1.0":
        # Both releases report this version, but only the second one reports its readiness.
        return _released("0.2.0" if server in records.server_readiness else "0.1.0")
    with suppress(ValueError):
        if record is not None and record.id != vocabulary_id():
            return record.terms()
    return None


def _needs(proposal: Proposal, types: TypeCatalogue) -> Iterator[tuple[LoadedObject, str, str]]:
    for name in proposal.texts:
        item = proposal.new.objects[ObjectRef.parse(name)]
        spec = parse(Text(item.text, 1), stored=True).data.get("spec") or {}
        yield from ((item, topic, term) for topic, term in needs_of(item.ref.kind, spec, types))


def _published(session: Session, records: StoredRecords) -> Vocabulary | None:
    record = records.server_vocabulary.get(session.server)
    with suppress(ValueError):
        if record is not None and record.id == session.vocabulary:
            return record.terms()
    return None


def _assumed(session: Session) -> Vocabulary:
    """Return the spec fields that an agent is assumed to support if it does not publish them.

    Both older releases report version 0.1.0, so they are told apart by their features.
    """
    if FEATURE not in session.features:
        return _released("0.1.0")
    terms = _released("0.2.0")
    missing = {to_camel(name) for name in NEWER_FIELDS if name not in session.features}
    return {**terms, "Cluster": terms["Cluster"] - missing}


@cache
def _released(version: str) -> dict[str, set[str]]:
    text = (Path(__file__).parent / f"released/{version}.json").read_bytes()
    return {topic: set(terms) for topic, terms in json.loads(text).items()}


def _foreign_types(specs: SpecSet) -> set[str]:
    """Return the third-party types that the specs use, which no release of clusterctl included."""
    fencings = (server.spec.fencing for server in specs.servers.values())
    return {
        *(f"resource/{one.spec.type}" for one in specs.resources.values()),
        *(f"monitor/{one.spec.type}" for one in specs.monitors.values()),
        *(f"fence/{level.get('type')}" for one in fencings if one for level in one.levels),
    } - _released("0.2.0").keys()


def _in_words(topic: str, term: str) -> str:
    path, _, value = term.partition("=")
    if value:
        return f"{path.rpartition('.')[2]}: {value}"
    if path:
        return f"field {path}"
    return f"type {topic.partition('/')[2]}" if "/" in topic else f"kind {topic}"


def _refusal(
    item: LoadedObject, unable: list[Session], topic: str, term: str, *, is_sure: bool
) -> Failure:
    names, what = ", ".join(session.server for session in unable), _in_words(topic, term)
    text = f"the agent of {names} is too old for {what}; upgrade it first"
    for one in installed().extensions():
        if one.model is not None and topic == f"{one.kind}/{one.name}":
            text = f"the agent of {names} cannot read {what}; "
            text += f"install {one.package} there and restart the agent"
    if not is_sure:
        text = f"the agent of {names} has not yet reported support for {what}; try again soon"
    where = f"{item.source}:{item.line}"
    return Failure(f"refused: {where}: {text}", ExitCode.REFUSED, "clusterctl agent status")


def _refuse_newer_forms(proposal: Proposal, records: StoredRecords) -> None:
    """Raise `Failure` (5) for a spec that an agent of the first release cannot read.

    That agent would keep its previous revision while the other agents act on the new revision.
    """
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
