"""Checks and plans a draft with the functions of `clusterctl plan`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from clusterctl.access.roles import Forbidden
from clusterctl.client.failure import Failure
from clusterctl.planning.changes import short
from clusterctl.planning.edits import Content, Edit, Edits
from clusterctl.planning.plan import Plan, Request
from clusterctl.planning.rules.proposals import propose
from clusterctl.sync.commit_requests import committing_syncer
from clusterctl.sync.control import BY_HAND
from clusterctl.web.api.applying import plan_specs
from clusterctl.web.api.visit import Visit
from clusterctl.web.console.configure.worker import in_worker
from reconciler.spec_revisions import Conflict, StoredSet, digest_of
from specs.errors import SpecError, SpecProblem
from specs.loading.load import LoadedObject, ObjectRef, SpecSet, TypeCatalogue, load

_PASSING = ("W0626", "W0629")
"""Warnings that only say that a server was slow to answer."""


def load_edits(edits: Edits, types: TypeCatalogue) -> tuple[SpecSet, list[SpecProblem]]:
    """Parse the edits.

    Return the individually valid objects, and the problems of the invalid ones.
    """
    valid, problems = list[LoadedObject](), list[SpecProblem]()
    for name, content in ((name, edit.new) for name, edit in edits.items() if edit.new):
        try:
            found = load([content.source(name)], types).objects
        except SpecError as error:
            problems += error.problems
            continue
        if list(map(str, found)) == [name]:
            valid += found.values()
        else:
            text = f"the YAML must define only {short(name)}: kind and name cannot change"
            problems.append(SpecProblem(name, 0, 0, "", text, "E0101"))
    return SpecSet.of(valid), problems


def removed_by(edits: Edits) -> frozenset[ObjectRef]:
    return frozenset(ObjectRef.parse(name) for name, edit in edits.items() if edit.new is None)


def problems_of(
    edits: Edits, stored: StoredSet | None, types: TypeCatalogue
) -> Sequence[SpecProblem]:
    """Return the errors, or else the warnings, that can be found without asking a server.

    Without `stored`, each object is checked by itself.
    """
    given, problems = load_edits(edits, types)
    if problems or stored is None:
        return problems
    try:
        gone = removed_by(edits)
        return propose(given, stored, types, source="", force=True, remove=gone).warnings
    except SpecError as error:
        return error.problems


def token_of(*seen: object) -> str:
    """Return a short digest that a form sends back, to detect changes since it was displayed."""
    return digest_of(repr(seen).encode())[:32]


def consequences(plan: Plan) -> object:
    """Return the effects of a plan without their descriptions, which may contain changing times."""
    effects = [(e.group, e.kind, e.stops_on, e.starts_on, e.resources) for e in plan.effects]
    warnings = sorted((w.file, w.path, w.code) for w in plan.warnings if w.code not in _PASSING)
    return effects, plan.stops, plan.holds, len(plan.stays_down), warnings


@dataclass(frozen=True)
class Review:
    """A change as it is presented for review before it is applied.

    `conflicts` are changes that others have applied to the same objects. `plan` is None if there
    are errors or conflicts.
    """

    edits: Edits
    plan: Plan | None = None
    problems: Sequence[SpecProblem] = ()
    conflicts: Edits = field(default_factory=dict)
    refusal: Failure | None = None

    @property
    def token(self) -> str:
        """Return the digest of what the user confirms. An unrelated apply does not change it."""
        return token_of(self.edits, self.plan and consequences(self.plan), self.sources)

    @property
    def sources(self) -> Mapping[str, str]:
        return _sources(self.edits, self.plan.proposal.stored) if self.plan else {}

    @property
    def followed(self) -> list[str]:
        """Return the objects that are managed by sync, and can only be changed in their files."""
        status = self.plan.records.sync_status if self.plan else None
        return [name for name, one in self.sources.items() if status and one == status.source]

    @property
    def taken_over(self) -> Mapping[str, str]:
        """Map each object whose source this change would replace to its current source."""
        own = self.plan.request.source if self.plan else ""
        return {name: source for name, source in self.sources.items() if source != own}

    @property
    def syncer(self) -> str:
        """Return the syncer that can commit all of the edits, or ""."""
        fits = len(self.followed) == len(self.sources)
        return committing_syncer(self.plan.records) if self.plan and fits else ""


def _sources(edits: Edits, stored: StoredSet) -> dict[str, str]:
    return {name: stored.objects[name].source for name in edits if name in stored.objects}


def conflicts_of(edits: Edits, stored: StoredSet) -> dict[str, Edit]:
    now = {name: Content.of(stored.objects.get(name)) for name in edits}
    return {
        n: Edit(old=one.old, new=now[n]) for n, one in edits.items() if one.conflicts_with(now[n])
    }


async def review_edits(visit: Visit, edits: Edits, stored: StoredSet) -> Review:
    """Plan the edits. Raises `Conflict` unless `stored` is still the current revision."""
    given, problems = await in_worker(load_edits, edits, visit.types)
    review = Review(edits, None, problems, conflicts_of(edits, stored))
    if problems or review.conflicts or not edits:
        return review
    # As with `clusterctl edit`, objects stay with their source, if they all have the same.
    sources = set(_sources(edits, stored).values())
    followed = (await visit.view()).cluster.records.sync_status
    if edits.keys() - stored.objects.keys() and not (followed and followed.source in sources):
        sources.add(BY_HAND)
    is_mixed = len(sources) > 1
    source = BY_HAND if is_mixed else sources.pop()
    request = Request(given, source, force=is_mixed, stop=True, remove=removed_by(edits))
    try:
        plan = await plan_specs(visit, request)
    except SpecError as error:
        return replace(review, problems=error.problems)
    except Forbidden as refusal:
        return replace(review, refusal=refusal)
    if plan.revision != stored.revision:
        raise Conflict(f"someone else has applied revision {plan.revision} in the meantime")
    return replace(review, plan=plan, problems=plan.warnings, refusal=plan.refusal)
