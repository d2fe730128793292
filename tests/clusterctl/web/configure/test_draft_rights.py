"""A draft ends with the rights that it was saved with."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from clusterctl.access.accounts import NewToken, NewUser, UserChange
from clusterctl.access.roles import Caller, Method, Role
from clusterctl.web.api.site import Site
from clusterctl.web.console.configure.draft import change_draft, read_draft
from tests.support.api.given import accounts_of

ANN = Caller("ann", Role.EDITOR, (), Method.PAM)


def visit(site: Site, caller: Caller) -> Any:
    return SimpleNamespace(site=site, caller=caller)


async def save(site: Site, caller: Caller) -> None:
    await change_draft(visit(site, caller), lambda draft: draft.but(group="payroll"))


async def has_draft(site: Site, caller: Caller) -> bool:
    return bool((await read_draft(visit(site, caller), or_old=False)).group)


async def test_lesser_rights_neither_read_nor_continue_it(site: Site) -> None:
    await save(site, ANN)
    scoped = replace(ANN, groups=("web",))
    assert await has_draft(site, replace(ANN, role=Role.ADMIN))
    assert not await has_draft(site, scoped)
    await change_draft(visit(site, scoped), lambda draft: draft.but(step=2))
    assert not await has_draft(site, ANN)


@pytest.mark.parametrize(
    ("change", "stays"),
    [({"role": "viewer"}, False), ({"groups": ["web"]}, False), ({"role": "admin"}, True)],
)
async def test_it_is_deleted_with_its_rights(site: Site, change: Any, stays: bool) -> None:
    await accounts_of(site).add_user(NewUser(name="ann", role="editor", login="pam"))
    await save(site, ANN)
    await accounts_of(site).change_user("ann", UserChange(**change))
    assert await has_draft(site, ANN) == stays


async def test_no_later_account_of_the_name_inherits_it(site: Site) -> None:
    accounts, token = accounts_of(site), replace(ANN, name="token:ci")
    await save(site, ANN)
    await accounts.add_user(NewUser(name="ann", role="editor", login="pam"))
    await accounts.create_token(NewToken(name="ci", role="editor"))
    await save(site, token)
    await accounts.remove("token", "ci")
    assert [await has_draft(site, one) for one in (ANN, token)] == [False, False]
