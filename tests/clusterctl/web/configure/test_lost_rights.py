"""A draft counts for no more than its author may do when it is applied."""

import pytest

from clusterctl.access.accounts import Accounts, UserChange
from clusterctl.access.audit import Auditor
from clusterctl.access.roles import Caller, Method, Role
from clusterctl.web.api.site import Site
from tests.clusterctl.web.configure.pages_setup import RETRIES, SAVE
from tests.support.configure.fixtures import REVIEW, WEB, Opener, apply, text_of
from tests.support.sync.fixtures import group


@pytest.mark.parametrize(
    ("loss", "status"), [(UserChange(role=Role.OPERATOR), 403), (UserChange(groups=("shop",)), 409)]
)
async def test_an_open_review_applies_nothing(
    person: Opener, site: Site, loss: UserChange, status: int
) -> None:
    await apply(site, group("shop"))
    before, editor = await text_of(site), await person(WEB, Role.EDITOR, name="alice")
    review = await editor.press(SAVE, RETRIES)
    root = Auditor(site.vault, Caller("root", Role.ADMIN, (), Method.PASSWORD), "", "n1")
    await Accounts(root).change_user("alice", loss)
    assert (await review.press("Apply")).status == status
    assert await text_of(site) == before
    assert "Your draft is empty" in (await person(REVIEW)).words
