"""Setup that `test_own_opening.py` shares with other tests."""

from pathlib import Path

import pytest

from reconciler.mirror.settings import Settings

SIZE = 16 << 20


@pytest.fixture
def settings(tmp_path: Path) -> Settings:
    return Settings(
        resource="data",
        server="a",
        peer="b",
        data=str(tmp_path / "data.img"),
        metadata=str(tmp_path / "data.mirror"),
        size=SIZE,
        directory=str(tmp_path),
        boot="boot-1",
        port=7788,
        listen=(),
        peers=(),
        key_file="",
    )
