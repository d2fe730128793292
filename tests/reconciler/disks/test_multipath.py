"""The commands for multipathd, recorded by a program of the same name."""

import os
from pathlib import Path

import pytest

from reconciler.disks import multipath


@pytest.mark.parametrize(
    ("answer", "told"),
    [
        ("ok", ["setprkey map dm-3 key 0x1f:aptpl", "setprstatus map dm-3"]),
        ("fail", ["setprkey map dm-3 key 0x1f:aptpl"]),  # without `reservation_key file`
    ],
)
def test_the_key_is_told_and_taken_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, answer: str, told: list[str]
) -> None:
    program, log = tmp_path / "multipathd", tmp_path / "log"
    program.write_text(f'#!/bin/sh\necho "$@" >>{log}\necho {answer}\n')
    program.chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    multipath.keep_registered(["dm-3"], 0x1F)
    assert log.read_text().splitlines() == told
    log.unlink()
    multipath.forget(["dm-3"])
    assert log.read_text().splitlines() == ["unsetprstatus map dm-3", "unsetprkey map dm-3"]


def test_without_the_daemon_nothing_is_needed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/nowhere")
    multipath.keep_registered(["dm-3"], 1)
    multipath.forget(["dm-3"])
