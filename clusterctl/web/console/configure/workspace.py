"""Provides a configuration page with the specs that the caller may see, and the caller's draft."""

import secrets
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Self

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route

from clusterctl.access.roles import ANY_GROUP, Role
from clusterctl.access.visibility import group_of
from clusterctl.client.connection import Connection
from clusterctl.planning.changes import change_lines, short
from clusterctl.planning.edits import Content, Edit, Edits
from clusterctl.planning.plan import Plan
from clusterctl.text.table import clean
from clusterctl.views.stored import StoredRecords
from clusterctl.web.api.applying import apply_specs
from clusterctl.web.api.live import View
from clusterctl.web.api.visit import Visit, visit_of
from clusterctl.web.console.configure.checks import load_edits, removed_by
from clusterctl.web.console.configure.draft import Draft, change_draft, read_draft
from clusterctl.web.console.configure.form import Posted
from clusterctl.web.console.configure.listing import Row, rows_of
from clusterctl.web.console.configure.worker import in_worker
from clusterctl.web.console.frame.render import language_of, render
from reconciler.spec_revisions import StoredSet
from specs.loading.load import SpecSet, TypeCatalogue

MAX_MESSAGE_LENGTH = 500
_CATCH_UP_S = 5.0
_STEPS = {str(number): number for number in range(1, 8)}


@dataclass(frozen=True)
class Workspace:
    """The context of one request: the cluster state and the draft as they were when it arrived."""

    request: Request
    visit: Visit
    view: View
    draft: Draft

    @classmethod
    async def of(cls, request: Request) -> Self:
        visit = visit_of(request)
        is_stale = bool((await visit.view()).stale_since)
        draft = await read_draft(visit, or_old=is_stale)
        # A view that is behind an apply would show conflicts that do not exist.
        if not is_stale and (head := await visit.connection.repository.head()):
            live = visit.site.live
            await live.until(lambda view: view.cluster.revision >= head.revision, _CATCH_UP_S)
        return cls(request, visit, await visit.view(), draft)

    @property
    def connection(self) -> Connection:
        return self.visit.connection

    @property
    def types(self) -> TypeCatalogue:
        return self.visit.types

    @property
    def records(self) -> StoredRecords:
        return self.view.cluster.records

    @property
    def applied(self) -> SpecSet:
        return self.view.cluster.specs or SpecSet.of(())

    @cached_property
    def stored(self) -> StoredSet:
        """Return the applied objects whose texts the caller may read."""
        stored = self.view.cluster.stored
        own = {
            name: item
            for name, item in stored.objects.items()
            if self.visit.may(Role.EDITOR, group_of(self.applied, short(name)))
        }
        return replace(stored, objects=own)

    @cached_property
    def edits(self) -> Edits:
        return self.draft.pending(self.stored)

    @cached_property
    def contents(self) -> Mapping[str, Content]:
        return self.draft.contents(self.stored)

    @cached_property
    def specs(self) -> SpecSet:
        """Return the specs with the draft's edits applied, skipping invalid edits."""
        return self.applied.merged(load_edits(self.edits, self.types)[0], removed_by(self.edits))

    @cached_property
    def rows(self) -> list[Row]:
        rows = rows_of(self.applied, self.edits)
        return [row for row in rows if row.change or str(row.ref) in self.stored.objects]

    @property
    def networks(self) -> dict[str, str]:
        cluster = self.specs.cluster
        return {one.name: one.cidr for one in cluster.spec.networks} if cluster else {}

    @cached_property
    def posted(self) -> Posted:
        """Return the posted form fields, with the browser's CR LF line endings normalised."""
        found: dict[str, list[str]] = {}
        for name, value in self.visit.form.multi_items():
            found.setdefault(name, []).append(str(value).replace("\r\n", "\n"))
        return found

    def value(self, name: str) -> str:
        return self.posted.get(name, ("",))[0]

    def query(self, name: str) -> str:
        return self.request.query_params.get(name, "")

    @property
    def message(self) -> str:
        return clean(self.value("message")[:MAX_MESSAGE_LENGTH]).strip()

    @property
    def step(self) -> int:
        """Return the number of the wizard step that this page belongs to; 0 outside the wizard."""
        return _STEPS.get(self.request.path_params.get("step") or self.query("step"), 0)

    @property
    def home(self) -> str:
        return f"/wizard/{self.step}" if self.step else "/configure"

    @property
    def is_in_place(self) -> bool:
        """Return whether `configure.js` sent the request, to update a page in place."""
        return "x-in-place" in self.request.headers

    def count_inquiry(self) -> None:
        """Raise `TooOften` if the caller queries the servers too often."""
        self.visit.site.changes.take(f"inquiries of {self.visit.caller.name}")

    async def change(self, change: Callable[[Draft], Draft]) -> None:
        await change_draft(self.visit, lambda old: change(old.but(edits=old.pending(self.stored))))

    async def save(self, contents: Mapping[str, Content | None], **fields: Any) -> None:
        """Save objects into the draft, and update the draft's other fields.

        A content of None marks the object for removal.
        """
        kept = self.stored.objects
        edits = {name: Edit(old=Content.of(kept.get(name)), new=n) for name, n in contents.items()}
        await self.change(lambda draft: draft.with_edits(edits).but(**fields))

    async def apply(self, planner: Callable[[], Awaitable[Plan]]) -> int:
        """Apply a plan once, however often its form is sent, and return the revision."""
        key, token = self.value("key"), self.value("token")
        return await apply_specs(
            self.visit,
            planner,
            key=key,
            asked=token,
            message=self.message,
            confirmed=bool(self.value("confirm")),
        )

    def page(self, template: str, status: int = 200, **values: Any) -> Response:
        values |= {"space": self, "change_lines": change_lines, "key": secrets.token_hex(16)}
        return render(self.request, template, status, **values)

    def go(self, path: str) -> Response:
        if self.is_in_place:
            return Response(status_code=204, headers={"X-Next": path})
        return RedirectResponse(path, 303)


def page_route(
    path: str,
    handler: Callable[[Workspace], Awaitable[Response]],
    role: Role = Role.EDITOR,
    group: str | None = ANY_GROUP,
) -> Route:
    """Return a route that requires this role. With `group` None, the role must be cluster-wide."""

    async def endpoint(request: Request) -> Response:
        visit_of(request).require(role, group)
        space = await Workspace.of(request)
        await in_worker(lambda: (space.specs, space.rows))  # parses the draft
        with language_of(request):
            return await handler(space)

    return Route(path, endpoint, methods=["GET", "POST"])
