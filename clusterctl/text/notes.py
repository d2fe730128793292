"""Reports progress while a command or a request waits."""

import sys


def note(text: str) -> None:
    """Report progress on standard error: a command's terminal, or the log of the web server."""
    if sys.stderr is not None:
        print(text, file=sys.stderr, flush=True)
