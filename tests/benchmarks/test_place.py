"""A lab is removed after a failure, so the failure must show what the cluster knew."""

import subprocess

import pytest

from clusterctl.lab.demo.story import Lab
from clusterctl.lab.plan import LabError
from tests.benchmarks import place


def test_a_failure_shows_the_cluster_before_the_lab_is_removed(monkeypatch, capsys, tmp_path):
    commands = []

    def clusterctl(lab, *words, **_):
        commands.append(words[:2])
        (lab.directory / "lab.json").touch()
        if words == ("events",):
            raise subprocess.TimeoutExpired("events", 1)
        return "pg is degraded"

    monkeypatch.setattr(Lab, "clusterctl", clusterctl)
    monkeypatch.setattr(place.tempfile, "mkdtemp", lambda **_: str(tmp_path))
    with pytest.raises(LabError, match="no replica"), place.lab_of("default", ""):
        raise LabError("no replica")
    assert commands == [("lab", "up"), ("events",), ("status",), ("lab", "down")]
    assert "pg is degraded" in capsys.readouterr().err
