"""Builds a route and its OpenAPI description from one typed handler function.

The handler takes the request context (`Visit`), the path parameters, and a model named `body` or
`query`.
"""

import inspect
import re
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, get_type_hints

from pydantic import BaseModel
from pydantic.json_schema import models_json_schema
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import KINDS
from clusterctl.web.api.gate import PUBLIC
from clusterctl.web.api.once import MAX_KEY_LENGTH
from clusterctl.web.api.problems import Problem
from clusterctl.web.api.visit import visit_of
from specs.errors import suggestion

PREFIX = "/api/v1"
_SCHEMAS = "#/components/schemas/"
_IN_PATH = {
    "kind": {"type": "string", "enum": [name for names in KINDS.values() for name in names[:2]]},
    "name": {"type": "string", "examples": ["web"]},
}


@dataclass(frozen=True)
class Endpoint:
    method: str
    path: str
    handler: Callable[..., Awaitable[BaseModel | Response]]
    status: int = 200

    @cached_property
    def hints(self) -> dict[str, Any]:
        return get_type_hints(self.handler)

    async def answer(self, request: Request) -> Response:
        visit, given = visit_of(request), dict(request.path_params)
        if "body" in self.hints:
            data = await request.body()
            given["body"] = self.hints["body"].model_validate_json(data, strict=True)
        if "query" in self.hints:
            known = self.hints["query"].model_fields
            if unknown := sorted(request.query_params.keys() - known.keys()):
                text = f"unknown key {unknown[0]!r}{suggestion(unknown[0], known)}"
                raise Failure(text, ExitCode.USAGE)
            given["query"] = self.hints["query"].model_validate(dict(request.query_params))
        if "key" in self.hints:
            given["key"] = request.headers.get("idempotency-key", "")
        cookie, result = visit.cookie, await self.handler(visit, **given)
        if isinstance(result, BaseModel):
            text = result.model_dump_json(by_alias=True)
            result = Response(text, self.status, media_type="application/json")
        return result if visit.cookie == cookie else visit.set_cookie(result, visit.cookie)

    def described(self) -> dict[str, Any]:
        summary, _, more = (inspect.getdoc(self.handler) or "").partition("\n\n")
        found: dict[str, Any] = {
            "operationId": self.handler.__name__,
            "summary": summary,
            "description": more,
            "parameters": self._parameters(),
            "responses": {
                str(self.status): {"description": "Done.", **_content(self.hints["return"])},
                "default": {"description": "Not done.", **_content(Problem)},
            },
        }
        if "body" in self.hints:
            found["requestBody"] = {"required": True, **_content(self.hints["body"])}
        return found | ({"security": []} if PREFIX + self.path in PUBLIC else {})

    def _parameters(self) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = [
            {"name": name, "in": "path", "required": True, "schema": _IN_PATH[name]}
            for name in re.findall(r"{(\w+)}", self.path)
        ]
        if "query" in self.hints:
            fields = self.hints["query"].model_json_schema()["properties"]
            found += [{"name": name, "in": "query", "schema": one} for name, one in fields.items()]
        if "key" in self.hints:
            schema = {"type": "string", "maxLength": MAX_KEY_LENGTH}
            found.append({"name": "Idempotency-Key", "in": "header", "schema": schema})
        return found


def _content(model: type) -> dict[str, Any]:
    if not issubclass(model, BaseModel):
        return {"content": {"text/event-stream": {}}}
    return {"content": {"application/json": {"schema": {"$ref": _SCHEMAS + model.__name__}}}}


def _by_path(endpoints: Sequence[Endpoint]) -> dict[str, dict[str, Endpoint]]:
    found: dict[str, dict[str, Endpoint]] = {}
    for one in endpoints:
        found.setdefault(PREFIX + one.path, {})[one.method] = one
    return found


def routes_of(endpoints: Sequence[Endpoint]) -> list[Route]:
    def route(path: str, by_method: dict[str, Endpoint]) -> Route:
        async def answer(request: Request) -> Response:
            return await by_method[request.method.replace("HEAD", "GET")].answer(request)

        return Route(path, answer, methods=list(by_method))

    return [route(*pair) for pair in _by_path(endpoints).items()]


def openapi(endpoints: Sequence[Endpoint]) -> dict[str, Any]:
    used = {one.hints.get(part, Problem) for one in endpoints for part in ("body", "return")}
    _, schemas = models_json_schema(
        [(model, "validation") for model in used if issubclass(model, BaseModel)],
        ref_template=_SCHEMAS + "{model}",
    )
    return {
        "openapi": "3.1.0",
        "info": {"title": "clusterctl", "version": "1"},
        "security": [{"token": []}],
        "paths": {
            path: {method.lower(): one.described() for method, one in by_method.items()}
            for path, by_method in _by_path(endpoints).items()
        },
        "components": {
            "schemas": schemas["$defs"],
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    }
