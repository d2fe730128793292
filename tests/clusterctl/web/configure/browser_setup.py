"""Setup that `test_browser.py` shares with other tests."""

from typing import Any


def field(page: Any, name: str, number: int = 0) -> Any:
    return page.locator(f'[id="{name}:{number}"]')


async def settled(page: Any) -> None:
    await page.locator("form[aria-busy]").wait_for(state="detached")
    await page.wait_for_load_state()


async def press(page: Any, name: str) -> None:
    button, link = (page.get_by_role(role, name=name, exact=True) for role in ("button", "link"))
    await button.or_(link).first.click()
    await settled(page)


async def sees(page: Any, text: str, within: str = "main") -> None:
    from playwright.async_api import expect

    await expect(page.locator(within)).to_contain_text(text, use_inner_text=True)
