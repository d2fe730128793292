"""Splits the secret of a browser's session, so that its cookie alone is no session.

Browsers send a cookie to every port of its host. So the cookie gets only one half, and the other,
the key, stays where only the console's own origin reads it: see `console/static/session.js`.

Scripts send the key in a header. An address cannot have one, and proxies log addresses, so it has a
pass instead (`access.passes`). Only a browser without scripts has the key itself there. The gate
takes either from the query before any page sees it.
"""

import re
from urllib.parse import urlsplit

from starlette.requests import HTTPConnection

HEADER = "x-session-key"
_LENGTH = 32
_NAME = "session-key"
_PARAMETER = re.compile(rf"(?:^|&){_NAME}=((?:[0-9]{{1,12}}_)?[0-9a-f]{{{_LENGTH}}})(?=&|$)")
_HALF = re.compile(r"[0-9a-f]{32}\.[0-9a-f]{32}")


def split(secret: str) -> tuple[str, str]:
    """Return the cookie and the key."""
    return secret[:-_LENGTH], secret[-_LENGTH:]


def is_half(cookie: str) -> bool:
    return bool(_HALF.fullmatch(cookie))


def is_pass(given: str) -> bool:
    return len(given) > _LENGTH


def take_key(query: str) -> tuple[str, str]:
    """Return the key or pass in a query, or "", and the query without it."""
    found = _PARAMETER.findall(query)
    return (found[-1], _PARAMETER.sub("", query).removeprefix("&")) if found else ("", query)


def with_key(address: str, key: str) -> str:
    before, mark, fragment = address.partition("#")
    return f"{before}{'&' if '?' in before else '?'}{_NAME}={key}{mark}{fragment}"


def opens_page(request: HTTPConnection) -> bool:
    """Return whether a browser navigates. Programs with a cookie jar do not ask for HTML."""
    is_api = request.scope["path"].startswith("/api/")
    return not is_api and "text/html" in request.headers.get("accept", "")


def is_browser(request: HTTPConnection) -> bool:
    """Return whether a browser sent the request, even without navigating.

    Another page can make a browser log in at a provider through an image.
    """
    return opens_page(request) or request.headers.get("user-agent", "").startswith("Mozilla/")


def key_of_referrer(request: HTTPConnection) -> str:
    """Return the key of the previous page. Without scripts it stays in each page's address."""
    try:
        return take_key(urlsplit(request.headers.get("referer", "")).query)[0]
    except ValueError:
        return ""
