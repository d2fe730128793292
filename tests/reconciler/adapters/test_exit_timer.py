"""An agent whose loop ignores its cancellation must not stay alive without doing any work."""

import subprocess
import sys

import pytest

PROGRAM = """
import asyncio, contextlib, sys
from reconciler.adapters.linux.exit_timer import exit_if_stuck

async def stubborn():
    while True:
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(1)

async def fails():
    await asyncio.sleep(0)
    raise RuntimeError

async def main(is_stuck):
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(exit_if_stuck(lambda: 70, 0.1 if is_stuck else 600))
        if is_stuck:
            tasks.create_task(stubborn())
        tasks.create_task(fails())

asyncio.run(main(sys.argv[1] == "stuck"))
"""


@pytest.mark.parametrize(("case", "code"), [("stuck", 70), ("prompt", 1)])
def test_only_a_stuck_process_is_ended(case: str, code: int) -> None:
    command = [sys.executable, "-u", "-c", PROGRAM, case]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == code
    assert ("stubborn" in done.stdout) is (case == "stuck")
