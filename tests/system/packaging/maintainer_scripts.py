"""The maintainer scripts, changed so that they act on a folder instead of this machine."""

import re
from pathlib import Path

SCRIPTS = Path(__file__).parents[3] / "packaging/deb"
# Paths in dpkg's database stay as they are: it resolves them below its own root.
_ON_DISK = re.compile(r"(?<![\w/])/(?=(run|opt|var|etc)/)(?!\S*dist-info)")


def script_below(root: Path, name: str) -> str:
    return _ON_DISK.sub(f"{root}/", (SCRIPTS / name).read_text())
