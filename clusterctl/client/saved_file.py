"""Writes the output file of a `--save` option, without overwriting an unrelated file."""

from pathlib import Path

from pydantic import BaseModel, ValidationError

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from reconciler.files import replace_file

MAX_BYTES = 64 * 2**20


def save_file(path: Path, text: str, kind: type[BaseModel]) -> None:
    """Create the file. Overwrite an existing one only if it is empty or of the same kind.

    Raises `Failure` (2) or `OSError`.
    """
    if path.is_symlink() or (path.exists() and not path.is_file()):
        raise Failure(f"{path} is not a regular file", ExitCode.USAGE)
    if path.exists() and not _is_replaceable(path, kind):
        message = f"{path} exists and was not saved by this command: choose another name"
        raise Failure(message, ExitCode.USAGE)
    try:
        replace_file(path, text)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None


def _is_replaceable(path: Path, kind: type[BaseModel]) -> bool:
    with path.open("rb") as file:
        content = file.read(MAX_BYTES)
    try:
        kind.model_validate_json(content)
    except ValidationError:
        return not content
    return True
