"""Resends a mail to the recipients that were temporarily refused (4xx), as by greylisting."""

from collections.abc import Callable
from contextlib import suppress

from clusterctl.notices.channels import PartlySent, SendError, bounded, module_of
from clusterctl.notices.notice import Notice
from reconciler.decide.records.notices import DeferredMail
from specs.notifier import NotifierSpec

FIRST_PAUSE_S = 60.0
MAX_PAUSE_S = 600.0
GIVE_UP_S = 86400.0
MAX_MAILS = 20
TEXT_LIMIT = 4000
"""The mails are kept in the Notifier's record, so that another server can take over."""

Mails = tuple[DeferredMail, ...]
Report = Callable[[str], None]
"""A callback for the recipients that will not get a notification."""


def with_mail(
    mails: Mails, notice: Notice, to: tuple[str, ...], wall: float, lost: Report
) -> Mails:
    """Return the retry queue with a new mail added.

    If the queue is full, keep the oldest mails, which name the cause, and the new mail. Dropped
    mails are reported to `lost`.
    """
    text = notice.text
    if len(text) > TEXT_LIMIT:
        text = f"{text[:TEXT_LIMIT]}\n... see `clusterctl events`."
    for mail in mails[MAX_MAILS - 1 :]:
        lost(_still_deferred(mail))
    new = DeferredMail(id=notice.id, title=notice.title, text=text, to=to, since_wall=wall)
    return (*mails[: MAX_MAILS - 1], new)


def pause_s(mails: Mails) -> float:
    return min(FIRST_PAUSE_S * 2.0 ** min(mails[0].tries, 10), MAX_PAUSE_S)


async def retried(mails: Mails, spec: NotifierSpec, wall: float, lost: Report) -> Mails:
    """Resend deferred mails for about one `timeout`, and return those still deferred."""
    left, wanted = list(mails), spec.mail.to if spec.mail else ()

    async def try_all() -> str:
        for mail in mails:
            to = tuple(one for one in mail.to if one in wanted)
            try:
                if to:
                    await module_of(spec).send_again(spec.mail, mail.model_copy(update={"to": to}))
                left.remove(mail)
            except PartlySent as error:
                if error.refused:
                    lost(str(error))
                left[left.index(mail)] = mail.model_copy(update={"to": error.deferred})
        return ""

    with suppress(SendError):  # the server is away, or refuses the login: the rest waits too
        await bounded(try_all(), spec.timeout)
    waiting = []
    for mail in (one for one in left if one.to):
        if wall - mail.since_wall < GIVE_UP_S:
            waiting.append(mail.model_copy(update={"tries": mail.tries + 1}))
        else:
            lost(_still_deferred(mail))
    return tuple(waiting)


def _still_deferred(mail: DeferredMail) -> str:
    return f"{', '.join(mail.to)}: the mail server still defers the mail; retries have ended"
