"""A process that loads specs for years parses each text once, and keeps no outdated texts."""

from unittest.mock import patch

import pytest

from specs.loading import load, parse_cache
from specs.loading.parse_cache import SETS, ParseCache
from specs.loading.yaml_text import parse
from tests.specs.sets import SOUND, loaded


@pytest.fixture(autouse=True)
def cache(monkeypatch: pytest.MonkeyPatch) -> ParseCache:
    fresh = ParseCache()
    monkeypatch.setattr(load, "_CACHE", fresh)
    return fresh


def group(number: int) -> str:
    return f"apiVersion: clusterctl/v1\nkind: Group\nmetadata: {{name: g{number}}}\nspec: {{}}\n"


def test_the_texts_of_deleted_objects_are_forgotten(cache: ParseCache) -> None:
    for number in range(100):
        size = len(loaded(*SOUND, group(number)).objects)
    assert len(cache._parsed) == SETS * size


def test_only_changed_texts_are_parsed_again() -> None:
    loaded(*SOUND)
    with patch.object(parse_cache, "parse", wraps=parse) as counted:
        for number in range(100):
            loaded(group(number))  # a small set does not displace the large one
            loaded(*SOUND)
    assert counted.call_count == 100
