"""Finds the examples: beside the code in a checkout, inside the package if pip installed it."""

from collections.abc import Iterable
from pathlib import Path

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure

_HERE = Path(__file__).resolve().parents[1]
EXAMPLES = next(
    (each for each in (_HERE.parent / "examples", _HERE / "examples") if each.is_dir()),
    _HERE / "examples",
)


def point_to_examples(paths: Iterable[str]) -> None:
    """Raise a `Failure` that names the right path if `examples/…` is not in this directory."""
    for path in paths:
        first, _, rest = path.partition("/")
        if first == "examples" and not Path(path).exists() and (EXAMPLES / rest).exists():
            raise Failure(
                f"there is no {path} in this directory: the examples are in {EXAMPLES}",
                ExitCode.USAGE,
                f"clusterctl apply -f {EXAMPLES / rest}",
            )
