"""Turns a `BootstrapError` into the error message and exit code of a command."""

from collections.abc import Callable
from functools import wraps
from typing import ParamSpec, TypeVar

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure

P = ParamSpec("P")
R = TypeVar("R")


def explained(function: Callable[P, R]) -> Callable[P, R]:
    """Convert a `BootstrapError` raised in the block into a `Failure` for the command line."""

    @wraps(function)
    def wrapper(*args: P.args, **kwargs: P.kwargs) -> R:
        from clusterctl.host.layout import BootstrapError

        try:
            return function(*args, **kwargs)
        except BootstrapError as error:
            raise Failure(str(error), ExitCode.FAILED) from error

    return wrapper
