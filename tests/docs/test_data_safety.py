"""Every row of docs/internals/data-safety.md names code and a test that exist."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_every_row_names_real_code_and_a_real_test() -> None:
    lines = (ROOT / "docs/internals/data-safety.md").read_text().splitlines()
    rows = [line for line in lines if line.startswith("| ") and not line.startswith("| Path |")]
    assert rows
    for row in rows:
        code = re.findall(r"`((?:reconciler|clusterctl|specs|packaging)/[^`]*)`", row)
        tests = re.findall(r"`(tests/[^`]+\.py)::(\w+)`", row)
        assert code, row
        assert tests, row
        for path in code:
            assert (ROOT / path).exists(), path
        for path, name in tests:
            assert f"def {name}(" in (ROOT / path).read_text(), f"{path}::{name}"
