"""The meter counts what a program keeps, and not what it has freed."""

import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.system.ageing.allocations import CAN_METER, metered_python, read_meter
from tests.system.ageing.rules import KIB

pytestmark = pytest.mark.skipif(not CAN_METER, reason="needs glibc 2.33 or later")

PROGRAM = """
import ctypes, pydantic_core, sys
libc, kept = ctypes.CDLL(None), []
for line in sys.stdin:
    exec(line)
    print(flush=True)
"""


@pytest.fixture
def growth(tmp_path: Path) -> Iterator[Callable[[str], int]]:
    """Run a statement in a metered program, and return how many bytes it added."""
    (tmp_path / "program.py").write_text(PROGRAM)
    with TemporaryDirectory() as sockets:  # the path of a socket must be short
        python = metered_python(tmp_path / "venv", sockets, ("program",))
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen([python, "-m", "program"], cwd=tmp_path, **pipes) as process:

            def after(statement: str) -> int:
                process.stdin.write(f"{statement}\n".encode())
                process.stdin.flush()
                assert process.stdout.readline() == b"\n"
                return read_meter(Path(sockets, "program"))

            before = after("pass")
            yield lambda statement: after(statement) - before


@pytest.mark.parametrize(
    "statement",
    [
        pytest.param("kept += [bytes(100) for _ in range(10_000)]", id="small objects"),
        pytest.param("kept.append(bytes(1_000_000))", id="a mapped block"),
        pytest.param("[libc.malloc(100) for _ in range(10_000)]", id="a leak in C"),
    ],
)
def test_kept_memory_is_counted(growth: Callable[[str], int], statement: str) -> None:
    assert 1_000_000 <= growth(statement) + 32 * KIB < 2_000_000


@pytest.mark.parametrize(
    "statement",
    [
        pytest.param("[bytes(size % 1000) for size in range(10_000)]", id="all cached sizes"),
        pytest.param("cycle = [bytes(1_000_000)]; cycle.append(cycle); del cycle", id="a cycle"),
        pytest.param(
            "[pydantic_core.from_json(f'\"{number:60}\"') for number in range(10_000)]",
            id="cached strings",
        ),
    ],
)
def test_freed_memory_is_not_counted(growth: Callable[[str], int], statement: str) -> None:
    assert abs(growth(statement)) < 32 * KIB
