"""Splits a browser's session secret in two, so that the cookie alone cannot authenticate.

Browsers send a cookie to every port of its host. So the cookie holds only one half. The other half,
the session key, is stored where only the console's origin can read it: see
`console/static/session.js`.

Scripts send the key in a header. URLs are logged by proxies, so they carry a short-lived token
instead (`access.passes`). Only a browser without JavaScript puts the key itself in URLs. The gate
removes the key or token from the query before any page sees it.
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
    """Split a session secret, and return its two halves: the cookie value and the session key."""
    return secret[:-_LENGTH], secret[-_LENGTH:]


def is_half(cookie: str) -> bool:
    return bool(_HALF.fullmatch(cookie))


def is_pass(given: str) -> bool:
    return len(given) > _LENGTH


def take_key(query: str) -> tuple[str, str]:
    """Split a query string into its session key or URL token ("" if none) and the rest."""
    found = _PARAMETER.findall(query)
    return (found[-1], _PARAMETER.sub("", query).removeprefix("&")) if found else ("", query)


def with_key(address: str, key: str) -> str:
    before, mark, fragment = address.partition("#")
    return f"{before}{'&' if '?' in before else '?'}{_NAME}={key}{mark}{fragment}"


def opens_page(request: HTTPConnection) -> bool:
    """Return whether the request comes from a browser that opens a page.

    Other programs that send cookies do not ask for HTML.
    """
    is_api = request.scope["path"].startswith("/api/")
    return not is_api and "text/html" in request.headers.get("accept", "")


def is_browser(request: HTTPConnection) -> bool:
    """Return whether a browser sent the request, for a page or for anything else.

    This includes images, because a foreign page can use an image to start a single sign-on login.
    """
    return opens_page(request) or request.headers.get("user-agent", "").startswith("Mozilla/")


def key_of_referrer(request: HTTPConnection) -> str:
    """Return the session key in the URL of the referring page.

    A browser without JavaScript keeps the key in the URL of every page.
    """
    try:
        return take_key(urlsplit(request.headers.get("referer", "")).query)[0]
    except ValueError:
        return ""
