"""No decision depends on a sentence: with all of them reworded the same happens."""

import subprocess
import sys

import pytest


@pytest.mark.timeout(600)
@pytest.mark.parametrize("seeds", [1, pytest.param(30, marks=pytest.mark.long)])
def test_reworded_sentences_change_nothing_that_happens(seeds: int) -> None:
    command = [sys.executable, "-m", "tests.simulation.rewording", f"0:{seeds}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as plain:
        reworded = subprocess.run(
            [*command, "--reworded"], capture_output=True, text=True, timeout=550, check=True
        )
        told, _ = plain.communicate(timeout=550)
    assert plain.returncode == 0
    assert len(told.splitlines()) == seeds
    assert reworded.stdout == told
