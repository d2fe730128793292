"""Setup that `test_life_lab.py` shares with other tests."""

from tests.support.lab.lab_under_test import LabUnderTest

WEB = "ThreadingHTTP[S]erver"  # which does not find the search itself


def pids(lab: LabUnderTest, server: str) -> str:
    """Process ids of the service on a server."""
    return lab.run(server, "sh", "-c", f"grep -la '{WEB}' /proc/[0-9]*/cmdline 2>/dev/null")[1]
