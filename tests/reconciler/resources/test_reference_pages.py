"""The reference pages say the same as the models, and leave nothing out."""

from pathlib import Path

import pytest

from reconciler.reference import DIRECTORY, main, pages, stale
from specs.monitor import MonitorSpec
from tests.support.resources.places import REGISTRY

ROOT = Path(__file__).parents[3]


def test_the_pages_in_the_repository_are_up_to_date() -> None:
    assert stale(ROOT / DIRECTORY, pages(REGISTRY)) == [], "run: python -m reconciler.reference"


def test_each_type_has_a_page_with_its_example_and_all_its_fields() -> None:
    made = pages(REGISTRY)
    for found in REGISTRY.resource_types():
        page = made[f"resource-{found.tag()}.md"]
        assert "```yaml" in page
        for info in found.model_fields.values():
            assert f"`{info.alias}`" in page


def test_a_monitor_page_links_to_the_common_fields_and_shows_those_that_differ() -> None:
    made = pages(REGISTRY)
    common = made["monitor.md"]
    for found in REGISTRY.monitor_types():
        page = made[f"monitor-{found.tag()}.md"]
        assert "(monitor.md)" in page
        assert "| `recovery.scriptTimeout` |" not in page
        for name, info in found.model_fields.items():
            base = MonitorSpec.model_fields.get(name)
            inherited = base is not None and base.default == info.default
            assert f"| `{info.alias}` |" in (page + common if inherited else page)


def test_a_stale_page_is_named_and_written_again(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("reconciler.reference.pages", lambda _: {"group.md": "new"})
    place = ["--directory", str(tmp_path)]
    assert main(place) == 0
    assert main([*place, "--check"]) == 0
    (tmp_path / "group.md").write_text("old")
    (tmp_path / "resource-gone.md").write_text("old")
    assert main([*place, "--check"]) == 1
    said = capsys.readouterr().out
    assert "group.md is stale" in said
    assert "resource-gone.md is stale" in said
    assert main(place) == 0
    assert main([*place, "--check"]) == 0
