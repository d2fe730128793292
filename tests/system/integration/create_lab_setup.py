"""Setup that `test_create_lab.py` shares with other tests."""

from pathlib import Path

RELEASE = max((path.name for path in Path("/usr/lib/postgresql").glob("[0-9]*")), default="17")
