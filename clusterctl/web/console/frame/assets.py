"""Serves the files of `static` from memory.

Their URLs change with their content, so that browsers may keep them permanently, also across
an upgrade.
"""

import gzip
import hashlib
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import NamedTuple

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

FOLDER = Path(__file__).parents[1] / "static"
_TYPES = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}


class _Asset(NamedTuple):
    media_type: str
    packed: bytes
    version: str


@cache
def _assets() -> Mapping[str, _Asset]:
    found = {}
    for path in filter(Path.is_file, FOLDER.rglob("*")):
        content, media_type = path.read_bytes(), _TYPES.get(path.suffix, "text/plain")
        version = hashlib.sha256(content).hexdigest()[:10]
        found[str(path.relative_to(FOLDER))] = _Asset(media_type, gzip.compress(content), version)
    return found


def static(name: str) -> str:
    """Return the versioned URL of a file in `static`."""
    return f"/static/{name}?v={_assets()[name].version}"


async def _serve(request: Request) -> Response:
    asset = _assets().get(request.path_params["name"])
    if asset is None:
        return Response(status_code=404)
    is_pinned = request.query_params.get("v") == asset.version
    keep = "max-age=31536000, immutable" if is_pinned else "no-cache"
    headers = {"Cache-Control": keep, "Vary": "Accept-Encoding"}
    if "gzip" not in request.headers.get("Accept-Encoding", ""):
        return Response(gzip.decompress(asset.packed), 200, headers, asset.media_type)
    return Response(asset.packed, 200, headers | {"Content-Encoding": "gzip"}, asset.media_type)


ROUTES = [Route("/static/{name:path}", _serve)]
