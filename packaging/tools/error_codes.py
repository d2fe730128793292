"""Prints docs/reference/error-codes.md from `CODES` and `ADVICE`; `make docs` runs it."""

import sys

from clusterctl.render.code_advice import ADVICE
from specs.errors import CODES

INTRODUCTION = """# Error codes

Each problem that is found in specs ends with a code in brackets, such as `[E0312]`. An error (`E`)
rejects the whole change, so nothing is applied. A warning (`W`) does not. The meaning of a code
never changes. `make docs` generates this page.
"""


def table(title: str, letter: str) -> str:
    """Return the section for the codes that begin with `letter`."""
    codes = sorted(code for code in CODES if code.startswith(letter))
    rows = "".join(
        f"| `{code}` | {CODES[code]} | {ADVICE[code][0]} [More](../{ADVICE[code][1]}) |\n"
        for code in codes
    )
    return f"\n## {title}\n\n| Code | Meaning | What to do |\n|---|---|---|\n{rows}"


if __name__ == "__main__":
    sys.stdout.write(INTRODUCTION + table("Errors", "E") + table("Warnings", "W"))
