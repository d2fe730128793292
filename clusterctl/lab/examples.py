"""Finds the example specs, both in a source checkout and in a package installed by pip."""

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
    """Raise `Failure` with the real path of the examples if an `examples/…` path is missing."""
    for path in paths:
        first, _, rest = path.partition("/")
        if first == "examples" and not Path(path).exists() and (EXAMPLES / rest).exists():
            raise Failure(
                f"there is no {path} in this directory: the examples are in {EXAMPLES}",
                ExitCode.USAGE,
                f"clusterctl apply -f {EXAMPLES / rest}",
            )
