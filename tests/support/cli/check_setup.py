"""Setup that `test_check.py` shares with other tests."""

from tests.support.cli.fixtures import SPECS

PARTS = SPECS.split("---\n")
SITE, WEB = "---\n".join(PARTS[:4]), "---\n".join(PARTS[4:])
