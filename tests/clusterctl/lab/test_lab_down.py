"""`lab down` waits for an interface that the kernel is still removing."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from clusterctl.lab import down, plan

NOT_FOUND = Mock(returncode=1, stderr='Cannot find device "cl0pr"\n')


@pytest.fixture
def link(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(down, "INTERFACES", tmp_path)
    (tmp_path / "cl0pr").touch()
    return tmp_path / "cl0pr"


def test_an_interface_may_outlast_a_failed_deletion(link: Path, monkeypatch) -> None:
    def run(*_: object, **__: object) -> Mock:
        if ip.call_count == 3:
            link.unlink()
        return NOT_FOUND

    monkeypatch.setattr(down.subprocess, "run", ip := Mock(side_effect=run))
    down._delete_link(link.name)
    assert not link.exists()


def test_an_interface_that_stays_is_reported_with_the_reason(link: Path, monkeypatch) -> None:
    monkeypatch.setattr(down.subprocess, "run", Mock(return_value=NOT_FOUND))
    monkeypatch.setattr(down, "time", Mock(monotonic=Mock(side_effect=range(0, 100, 4))))
    with pytest.raises(plan.LabError, match="cl0pr cannot be deleted: Cannot find device"):
        down._delete_link(link.name)
