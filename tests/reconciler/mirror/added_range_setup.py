"""Setup that `test_added_range.py` shares with other tests."""

import subprocess


def zero(refusal: str) -> int:
    """Run the command of a refusal, and return its exit code."""
    command = refusal.partition("run on that server: ")[2]
    assert command
    return subprocess.run(["sh", "-c", command], capture_output=True, check=False).returncode
