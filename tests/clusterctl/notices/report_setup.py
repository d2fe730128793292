"""Setup that `test_report.py` shares with other tests."""

import tarfile
from pathlib import Path


def unpacked(path: Path) -> dict[str, str]:
    with tarfile.open(path) as archive:
        return {m.name.partition("/")[2]: archive.extractfile(m).read().decode() for m in archive}
