"""Prints progress notes immediately, for modules that do not depend on the command line."""

import sys


def say(text: str, end: str = "\n") -> None:
    print(text, end=end, flush=True)


def note(text: str) -> None:
    """Report progress on standard error: a command's terminal, or the log of the web server."""
    if sys.stderr is not None:
        print(text, file=sys.stderr, flush=True)
