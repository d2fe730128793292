"""Keeps a copy of each OCF agent that has started something, with its provider's library.

An agent, or its whole package, may be uninstalled while its resource runs. Only the agent can stop
that resource, and a failed stop resets the server.
"""

import filecmp
from contextlib import suppress
from pathlib import Path

from reconciler.files import replace_file


def keep_copy(program: Path, root: Path, copies: Path) -> None:
    """Copy the agent's files from below `root` to the same places below `copies`.

    Errors are ignored, because a full disk must not make the start of a resource fail.
    """
    library = root / "lib" / program.parent.name
    with suppress(OSError):
        copies.mkdir(mode=0o700, parents=True, exist_ok=True)
        # Copy the agent last, so that its presence implies that its library is complete.
        for source in (*library.glob("*"), *program.parent.glob(".ocf-*"), program):
            target = copies / source.relative_to(root)
            if source.is_file() and not (target.exists() and filecmp.cmp(source, target)):
                target.parent.mkdir(parents=True, exist_ok=True)
                replace_file(target, source.read_bytes(), mode=0o700)
