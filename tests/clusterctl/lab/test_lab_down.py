"""`lab down` waits for an interface that the kernel is still removing."""

from itertools import repeat
from pathlib import Path
from subprocess import TimeoutExpired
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


@pytest.mark.parametrize(
    ("outcome", "reason"),
    [(NOT_FOUND, "Cannot find device"), (TimeoutExpired("ip", 15), "Command 'ip' timed out")],
)
def test_an_interface_that_stays_is_reported_with_the_reason(
    link: Path, monkeypatch, outcome: object, reason: str
) -> None:
    monkeypatch.setattr(down.subprocess, "run", Mock(side_effect=repeat(outcome)))
    monkeypatch.setattr(down, "time", Mock(monotonic=Mock(side_effect=range(0, 100, 4))))
    with pytest.raises(plan.LabError, match=f"cl0pr cannot be deleted: {reason}"):
        down._delete_link(link.name)
