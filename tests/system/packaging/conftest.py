"""The package, made once for all tests of this folder that install it."""

import subprocess
from pathlib import Path

import pytest

SOURCE = Path(__file__).parents[3]


@pytest.fixture(scope="session")
def package(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The package, as `make deb` makes it."""
    output = tmp_path_factory.mktemp("deb")
    done = subprocess.run(
        ["make", "deb", f"ARGS={output}"],
        cwd=SOURCE,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=500,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    (made,) = output.glob("*.deb")
    assert f"/{made.name}\n" in f"/{done.stdout.splitlines()[-1].rpartition('/')[2]}\n"
    return made
