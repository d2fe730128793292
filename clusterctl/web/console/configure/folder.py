"""Edits a folder of specs with the console's forms, without a cluster.

There are no accounts: the editor serves one user on 127.0.0.1, with that user's file permissions.
Each URL begins with a secret, which keeps out other users and other sites. A cookie is not used,
because browsers would also send it to other ports of this host.
"""

import asyncio
import secrets
from collections.abc import Callable, Mapping
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs

from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response
from starlette.routing import Route, Router

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.edits import Content, Edit
from clusterctl.sync.committing import NotCommitted, edit_folder, read_folder
from clusterctl.web.console.configure.checks import load_edits
from clusterctl.web.console.configure.choices import in_specs, kinds_for
from clusterctl.web.console.configure.form import Posted, addable, form_of, topic_of
from clusterctl.web.console.configure.listing import rows_of
from clusterctl.web.console.configure.sheet import (
    Sheet,
    errors_by_field,
    finished,
    name_of,
    opened_sheet,
    received_sheet,
)
from clusterctl.web.console.frame import assets
from clusterctl.web.console.frame.render import language_of
from clusterctl.web.console.frame.templates import environment
from clusterctl.web.ports import listen, serve
from specs.errors import SpecError, SpecProblem
from specs.loading.load import SpecSet, TypeCatalogue
from specs.rules.check import check

_HEADERS = {
    "Cache-Control": "no-store",
    "Content-Security-Policy": "default-src 'none'; style-src 'self'; img-src 'self'; "
    "base-uri 'none'; frame-ancestors 'none'; form-action 'self'",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


class FolderEditor:
    """A web editor for a folder of specs.

    It rereads the files for each request, so a text editor can be used at the same time.
    """

    def __init__(self, directory: Path, types: TypeCatalogue) -> None:
        self._directory, self._types = directory, types
        self.home = f"/{secrets.token_hex(16)}"
        self.app = Router(
            [Route("/{secret}", self._answer, methods=["GET", "POST"]), *assets.ROUTES]
        )

    async def run(self, port: int, on_ready: Callable[[str], None]) -> None:
        """Serve until cancelled. Raises `OSError` if the port cannot be used."""
        listening = listen("127.0.0.1", port)
        with closing(await serve(self.app, listening)):
            on_ready(f"http://127.0.0.1:{listening.getsockname()[1]}{self.home}")
            await asyncio.Event().wait()

    async def _answer(self, request: Request) -> Response:
        if not secrets.compare_digest(request.scope["path"].encode(), self.home.encode()):
            return Response(status_code=404)
        body = (await request.body()).decode(errors="replace") if request.method == "POST" else ""
        fields = parse_qs(body, keep_blank_values=True).items()
        posted = {name: [one.replace("\r\n", "\n") for one in texts] for name, texts in fields}
        reading, query = read_folder(self._directory, self._types), request.query_params
        specs = reading.specs or SpecSet.of(())
        values: dict[str, Any] = {"sheet": None, "failure": "", "reading": reading, "specs": specs}
        try:
            if "ref" in query or "topic" in query:
                sheet = self._sheet(specs, query, posted)
                values |= self._editor(specs, sheet, posted)
                if "delete" in posted or ("save" in posted and not sheet.refused):
                    edit_folder(self._directory, self._edits(sheet, posted), self._types)
                    return RedirectResponse(self.home, 303, _HEADERS)
        except Failure as failure:
            values["failure"] = failure.message
        except (NotCommitted, SpecError, OSError) as error:
            values["failure"] = str(error)
        if values["sheet"] is None:
            values |= {"rows": rows_of(specs, {}), "topics": addable(self._types)}
            values["problems"] = check(specs) if specs.cluster else ()
        with language_of(request):
            template = environment().get_template("configure/folder.html")
            html = template.render(values, home=self.home, directory=self._directory)
        return HTMLResponse(
            html.encode(errors="replace"), 422 if values["failure"] else 200, _HEADERS
        )

    def _sheet(self, specs: SpecSet, query: Mapping[str, str], posted: Posted) -> Sheet:
        if posted:
            return received_sheet(posted, query.get("ref", ""), self._types)
        contents = {
            str(ref): one for ref, item in specs.objects.items() if (one := Content.of(item))
        }
        return opened_sheet(contents, query.get("ref", ""), query, self._types)

    def _edits(self, sheet: Sheet, posted: Posted) -> dict[str, Edit]:
        name = sheet.ref if "delete" in posted else name_of(sheet)
        if not name:
            raise Failure("an object needs a kind and a valid name to be saved", ExitCode.USAGE)
        if sheet.ref not in ("", name):
            raise Failure("kind and name cannot change; add a new object instead", ExitCode.USAGE)
        new = None if "delete" in posted else finished(sheet, name, self._types)
        return {name: Edit(old=sheet.opened, new=new)}

    def _editor(self, specs: SpecSet, sheet: Sheet, posted: Posted) -> dict[str, Any]:
        name, form = name_of(sheet) or "YAML", form_of(sheet.shown, self._types)
        problems = load_edits({name: Edit(new=sheet.content)}, self._types)[1] if posted else []
        problems += [SpecProblem(name, 0, 0, at, why, "E0105") for at, why in sheet.refused.items()]
        is_behind = sheet.shown != sheet.content.text
        return {
            "sheet": sheet,
            "form": form,
            "posted": posted,
            "problems": problems,
            "errors": errors_by_field(problems, form),
            "typed": {at: one for at, one in posted.items() if is_behind or at in sheet.refused},
            "kinds_for": partial(kinds_for, topic_of(form.value if form else None)),
            "choices": in_specs(map(str, specs.objects), {}),
        }
