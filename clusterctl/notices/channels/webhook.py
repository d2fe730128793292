"""Sends a notification to a URL, as clusterctl's JSON or in the format of Slack, Teams or Matrix.

Chat messages are plain text, so that an event's text cannot become a link or mention a whole
channel.
"""

import html
from collections.abc import Callable, Mapping
from typing import Any
from urllib.parse import quote, urlsplit

import httpx2

from clusterctl.notices.channels import LoginRefused, SendError, tls_context
from clusterctl.notices.notice import Notice
from reconciler.secret_source import read_secret
from specs.notifier_channels import WebhookChannel, check_url

CHAT_BYTES = 12_000


async def send(channel: WebhookChannel, notice: Notice) -> str:
    url = check_url(read_secret(channel.url_from) if channel.url_from else channel.url or "")
    method, host = "POST", urlsplit(url).hostname
    headers = {"User-Agent": "clusterctl", "Idempotency-Key": notice.id}
    if channel.token_from is not None:
        headers["Authorization"] = f"Bearer {_token(read_secret(channel.token_from))}"
    if channel.room is not None:
        room = f"{url.rstrip('/')}/_matrix/client/v3/rooms/{quote(channel.room, safe='')}"
        method, url = "PUT", f"{room}/send/m.room.message/{notice.id}"
    body, secure = SHAPES[channel.format](notice), urlsplit(url).scheme == "https"
    # Plain HTTP is for loopback, and must not reach a proxy of the environment.
    client = httpx2.AsyncClient(
        verify=secure and tls_context(channel), trust_env=secure, timeout=httpx2.Timeout(None)
    )
    try:
        # The body of the answer is not read: it may be endless, or repeat the secret URL.
        async with client, client.stream(method, url, json=body, headers=headers) as answer:
            status = answer.status_code
    except httpx2.ConnectError as error:
        raise SendError(f"cannot connect to {host}: {error}") from None
    except (httpx2.HTTPError, httpx2.InvalidURL) as error:
        raise SendError(f"no HTTP answer from {host} ({type(error).__name__})") from None
    said = f"{host} answered {status} {httpx2.codes.get_reason_phrase(status)}"
    if status in (401, 403):
        raise LoginRefused(said)
    if not answer.is_success:
        raise SendError(f"{said}; redirects are not followed" if answer.is_redirect else said)
    return said


def _token(text: str) -> str:
    if not (text.isascii() and text.isprintable()):
        raise SendError("the token must be one line of ASCII")
    return text.strip()


def _chat_text(notice: Notice) -> str:
    text = f"{notice.title}\n{notice.text}"
    short = text.encode()[:CHAT_BYTES].decode(errors="ignore")
    return text if short == text else f"{short}\n... see `clusterctl events`."


def _slack(notice: Notice) -> dict[str, Any]:
    return {"text": html.escape(_chat_text(notice), quote=False), "mrkdwn": False}


def _teams(notice: Notice) -> dict[str, Any]:
    lines = filter(None, _chat_text(notice).splitlines())
    card = {
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": [
            {"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": line}]}
            for line in lines
        ],
    }
    attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "content": card}
    return {"type": "message", "attachments": [attachment]}


def _matrix(notice: Notice) -> dict[str, Any]:
    return {"msgtype": "m.text", "body": _chat_text(notice), "m.mentions": {}}


SHAPES: Mapping[str, Callable[[Notice], dict[str, Any]]] = {
    "json": Notice.to_json,
    "slack": _slack,
    "teams": _teams,
    "matrix": _matrix,
}
