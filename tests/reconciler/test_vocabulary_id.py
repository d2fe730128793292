"""The digest of the spec models covers all code that decides whether specs are accepted."""

from pathlib import Path

import pytest

import specs
from reconciler.vocabulary import vocabulary_id


@pytest.mark.parametrize("name", ["group.py", "loading/fields.py", "rules/check.py"])
def test_a_changed_module_changes_the_digest(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    changed, read = Path(specs.__file__).parent / name, Path.read_bytes
    before = vocabulary_id.__wrapped__()
    monkeypatch.setattr(Path, "read_bytes", lambda path: b"" if path == changed else read(path))
    assert vocabulary_id.__wrapped__() != before
