"""Lets a command end with the message of a `BootstrapError`."""

from collections.abc import Callable
from functools import wraps
from typing import ParamSpec, TypeVar

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure

P = ParamSpec("P")
R = TypeVar("R")


def explained(function: Callable[P, R]) -> Callable[P, R]:
    """Turn `BootstrapError`, which asks the operator for a change, into a `Failure`."""

    @wraps(function)
    def wrapper(*args: P.args, **kwargs: P.kwargs) -> R:
        from clusterctl.host.layout import BootstrapError

        try:
            return function(*args, **kwargs)
        except BootstrapError as error:
            raise Failure(str(error), ExitCode.FAILED) from error

    return wrapper
