"""The command line and environment of the Python processes that the agent starts.

Standard library only. During an upgrade, a running agent starts the files of the next release, so
the modules' names and arguments must stay compatible.
"""

import os
import sys
from pathlib import Path

SOURCE_ROOT = str(Path(__file__).resolve().parents[1])
"""The directory that contains this package. A child without site-packages finds it only there."""


def command(module: str, *arguments: str, site: bool = False) -> list[str]:
    """Return the command that runs a module with this interpreter.

    Without `site`, the child cannot import from site-packages, and starts in about 30 ms. It
    never imports from the current directory. Unlike PYTHONSAFEPATH, `-P` is not inherited by users'
    programs.
    """
    options = ["-P"] if site else ["-S", "-P"]
    return [sys.executable, *options, "-m", module, *arguments]


def environment(path: str | None = None) -> dict[str, str]:
    """Return a minimal environment for a child. `path` replaces this process's PATH."""
    return {"PYTHONPATH": SOURCE_ROOT, "PATH": path or os.environ.get("PATH", os.defpath)}
