"""Helpers for `readiness` and for field validation that several resource types share."""

import posixpath
from collections.abc import Iterable
from typing import Annotated

from pydantic import AfterValidator, Field

from reconciler.decide.records.readiness import Lack, LackCode
from reconciler.ports.driver import ResourceError
from reconciler.ports.inventory import StartCheck
from reconciler.secret_source import SecretSource, SecretUnavailable
from specs.scalars import is_plain_line


def _one_line(text: str) -> str:
    if not is_plain_line(text):
        raise ValueError("must be one line without control characters")
    return text


def _own_path(text: str) -> str:
    if not text.startswith("/"):
        raise ValueError(f"{text!r} is not an absolute path")
    path = posixpath.normpath("/" + text.lstrip("/"))
    if path == "/":
        raise ValueError("the root directory cannot belong to a resource")
    return path


Line = Annotated[str, Field(max_length=1024), AfterValidator(_one_line)]
OwnPath = Annotated[Line, AfterValidator(_own_path)]


def lacking(sentence: object) -> StartCheck:
    """Return a readiness check result that reports one missing prerequisite, in free text."""
    return StartCheck((Lack(code=LackCode.OTHER, name=str(sentence)),))


def check_secrets(sources: Iterable[SecretSource]) -> StartCheck:
    """Return a check result that lists each secret which this server cannot read."""
    found = StartCheck()
    for source in sources:
        found += StartCheck(looked=(str(source.file),) if source.file else ())
        try:
            source.read()
        except SecretUnavailable as error:
            found += lacking(error)
    return found


def read_secret(source: SecretSource) -> str:
    """Read a secret that a start needs. Raises `ResourceError`."""
    try:
        return source.read()
    except SecretUnavailable as error:
        raise ResourceError(str(error), retry=False) from None


def require_unique(names: Iterable[str], what: str) -> None:
    """Raise `ValueError` if two names are equal, ignoring case."""
    seen = set()
    for name in names:
        if name.lower() in seen:
            raise ValueError(f"{what} {name!r} is listed twice")
        seen.add(name.lower())


def refuse_newer(running: int | None, epoch: int) -> None:
    """Raise `ResourceError` if the resource already runs at an epoch later than `epoch`."""
    if running is not None and running > epoch:
        raise ResourceError(f"the resource already runs at the newer epoch {running}", retry=False)
