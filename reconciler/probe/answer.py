"""The result format that all probes of this process return."""

OUTPUT_LIMIT = 2000
"""Number of bytes kept from the end of a probe's output, where errors usually are."""

Answer = dict[str, object]


def good(reason: str = "", output: str = "", code: int | None = None) -> Answer:
    return {"healthy": True, "reason": reason, "output": output[-OUTPUT_LIMIT:], "code": code}


def bad(reason: str, output: str = "", code: int | None = None) -> Answer:
    """Return a failed result. `code` is the exit code of a command that exited by itself."""
    output = output[-OUTPUT_LIMIT:]
    return {"healthy": False, "reason": reason[:500], "output": output, "code": code}


def unknown(reason: str) -> Answer:
    """Return the result of a probe that could not run, which says nothing about its target."""
    return {"healthy": None, "reason": reason[:500], "output": ""}
