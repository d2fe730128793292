"""Sends a notification as mail."""

import socket
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from email.message import EmailMessage
from email.utils import formatdate

import aiosmtplib

from clusterctl.notices.channels import LoginRefused, PartlySent, tls_context
from clusterctl.notices.notice import Notice
from reconciler.decide.records.notices import DeferredMail
from reconciler.secret_source import read_secret
from specs.notifier_channels import MailChannel

PORTS = {"starttls": 587, "implicit": 465, "none": 25}
GOODBYE_S = 0.2


async def send(channel: MailChannel, notice: Notice) -> str:
    return await _send(channel, notice, channel.to)


async def send_again(channel: MailChannel, mail: DeferredMail) -> str:
    """Resend a mail to its deferred recipients.

    Raises `PartlySent` if any of them, or even all, do not accept it.
    """
    try:
        return await _send(channel, mail, mail.to)
    except aiosmtplib.SMTPRecipientsRefused as error:
        raise _partly({one.recipient: one for one in error.recipients}) from None


async def _send(channel: MailChannel, notice: Notice | DeferredMail, to: Sequence[str]) -> str:
    client = aiosmtplib.SMTP(
        hostname=channel.host,
        port=channel.port or PORTS[channel.tls],
        local_hostname=socket.gethostname(),  # the default asks the name server
        use_tls=channel.tls == "implicit",
        start_tls=channel.tls == "starttls",
        tls_context=None if channel.tls == "none" else tls_context(channel),
        timeout=None,
    )
    with closing(client):
        await client.connect()
        if channel.user is not None and channel.password_from is not None:
            await _log_in(client, channel.user, read_secret(channel.password_from))
        refused, answer = await client.send_message(_message(channel, notice), recipients=to)
        with suppress(aiosmtplib.SMTPException):
            await client.quit(timeout=GOODBYE_S)
    if refused:
        raise _partly(refused)
    return f"{channel.host} accepted it: {answer}"


def _partly(
    answers: Mapping[str, aiosmtplib.SMTPResponse | aiosmtplib.SMTPRecipientRefused],
) -> PartlySent:
    deferred = tuple(to for to, said in answers.items() if said.code < 500)
    # Those that are refused permanently come first, because the text may be cut.
    ordered = sorted(answers.items(), key=lambda pair: pair[0] in deferred)
    text = "; ".join(f"{to}: {said.code} {said.message}" for to, said in ordered)
    return PartlySent(text, deferred, refused=len(deferred) < len(answers))


async def _log_in(client: aiosmtplib.SMTP, user: str, password: str) -> None:
    """Log in to the SMTP server with a single authentication mechanism.

    By default, the library would repeat a wrong password with every mechanism.
    """
    await client.ehlo()
    method = client.auth_plain if "plain" in client.server_auth_methods else client.auth_login
    try:
        await method(user, password)
    except aiosmtplib.SMTPAuthenticationError as error:
        raise LoginRefused(f"the login of {user} was refused with code {error.code}") from None


def _message(channel: MailChannel, notice: Notice | DeferredMail) -> EmailMessage:
    message = EmailMessage()
    message["From"] = channel.sender
    message["To"] = ", ".join(channel.to)
    message["Subject"] = notice.title.replace("=?", "= ?")  # or it is read as an encoded word
    message["Date"] = formatdate(usegmt=True)
    message["Message-ID"] = f"<{notice.id}@{channel.sender.partition('@')[2]}>"
    message["Auto-Submitted"] = "auto-generated"  # no out-of-office replies
    message.set_content(notice.text, cte="quoted-printable")
    return message
