"""Login and settings in Chromium."""

import pytest

from clusterctl.access.accounts import NewUser
from tests.clusterctl.web.api.fixtures import World
from tests.support.api.given import PASSWORD, served
from tests.support.console.chromium import Chromium, findings, screenshot
from tests.support.console.fixtures import chromium

__all__ = ["chromium"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(400)]


async def test_an_admin_logs_in_and_manages_accounts(world: World, chromium: Chromium) -> None:
    await world.accounts.add_user(NewUser(name="ann", role="admin", password=PASSWORD))
    url, found = await world.stack.enter_async_context(served(world.site)), []
    page = await chromium.open(f"{url}/settings/users")

    async def send(button: str, **fields: str) -> None:
        for name, value in fields.items():
            await page.fill(f"input[name={name}]", value)
        async with page.expect_navigation():
            await page.get_by_role("button", name=button).click()

    async def see(name: str, text: str) -> None:
        assert text in await page.inner_text("main")
        found.extend(await findings(page))
        await screenshot(page, name)

    await send("Log in", name="ann", password="wrong")
    await see("login", "the name or the password is wrong")
    await send("Log in", password=PASSWORD)
    await page.get_by_label("web", exact=True).check()
    await send("Add the user", name="bob", password=PASSWORD, current_password="wrong")
    await see("confirm", "the password is wrong")
    await send("Confirm", current_password=PASSWORD)
    await see("users", "bob\tviewer\tweb")
    await page.goto(f"{url}/settings/users/bob")
    await see("user", "User bob")
    await send("Remove the user")
    await page.goto(f"{url}/settings/tokens")
    await send("Create the token", name="ci")
    await see("tokens", "cctl_ci_")
    await send("Revoke ci")
    await (await world.client()).get("/<script>", headers={"Authorization": "Bearer no"})
    await page.goto(f"{url}/settings/audit")
    await see("audit", "GET /<script>")
    await page.goto(f"{url}/settings")
    await send(
        "Change the password", current_password=PASSWORD, password="x" * 12, repeated="x" * 12
    )
    await send("Log in", name="ann", password="x" * 12)
    assert (page.url, found) == (f"{url}/", [])
    assert [user.name for user in await world.accounts.all("users")] == ["ann"]
    assert await world.accounts.all("tokens") == []
