"""The page of resource agents says what its generator would, which CI does not run."""

import re
import runpy
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_the_page_has_the_generators_remarks() -> None:
    table = runpy.run_path(str(ROOT / "packaging/tools/agent_table.py"))
    page = (ROOT / "docs/reference/resource-agents.md").read_text()
    rows = re.findall(r"(?m)^\| `\w+:([^`]+)` \| .* \| ([^|]+) \| ([^|]*) \|$", page)
    shown = {name: (works, remark) for name, works, remark in rows}
    assert table["HEAD"].partition("{version}")[2] in page
    assert shown["galera"] == ("with `runs`", "set `runs: all-primary`")
    for name in table["REMARKS"].keys() & shown.keys():
        assert shown[name] == table["REMARKS"][name], name
