"""Defines how a command fails: with a message, an exit code, and a suggested next command.

`clusterctl.app.run` turns everything that a command raises into a `Failure` and prints it.
"""

import asyncio
import errno

from clusterctl.client.exit_codes import ExitCode
from reconciler.ports.store import Denied, Indeterminate, NoLeader, StoreError
from specs.errors import SpecError


class Failure(Exception):
    """An error that is reported to the user.

    `message` says what went wrong. `next_command`, if given, is suggested on the last line.
    """

    def __init__(self, message: str, code: ExitCode, next_command: str = "") -> None:
        super().__init__(message)
        self.message = message
        self.code = code
        self.next_command = next_command


class UsageError(Failure):
    """The request is malformed. The command line adds which `--help` to read."""

    def __init__(self, message: str) -> None:
        super().__init__(message, ExitCode.USAGE, "clusterctl --help")


def explained(error: BaseException) -> Failure | None:
    """Convert a known error to a `Failure`; return None if it is a bug in this program."""
    if isinstance(error, Failure):
        return error
    if isinstance(error, KeyboardInterrupt | asyncio.CancelledError):
        return Failure("interrupted", ExitCode.INTERRUPTED)
    if isinstance(error, SpecError):
        return Failure(str(error), ExitCode.USAGE)
    if isinstance(error, StoreError):
        return _store_failure(error)
    if isinstance(error, OSError):
        return _system_failure(error)
    return _repository_failure(error)


def _repository_failure(error: BaseException) -> Failure | None:
    from reconciler.spec_revisions import Conflict, RepositoryError, UnknownRevision

    if isinstance(error, Conflict):
        return Failure(
            f"conflict: {error}", ExitCode.CONFLICT, "clusterctl history, then try again"
        )
    if isinstance(error, UnknownRevision):
        return Failure(str(error), ExitCode.USAGE, "clusterctl history")
    if isinstance(error, RepositoryError):
        return Failure(str(error), ExitCode.FAILED, "try again")
    return None


def _store_failure(error: StoreError) -> Failure:
    brief = str(error).split("; last error", 1)[0]
    detail = f" ({brief})" if brief else ""
    if isinstance(error, Denied):
        return Failure(
            f"the cluster's store denied permission for this request{detail}",
            ExitCode.NOT_PERMITTED,
            "run this as root on a cluster server, or with an administrator's --context FILE",
        )
    if isinstance(error, Indeterminate):
        return Failure(
            f"the store did not confirm the change{detail}; it may have been made",
            ExitCode.UNREACHABLE,
            "clusterctl history; clusterctl get operations",
        )
    if isinstance(error, NoLeader):
        return Failure(
            f"the cluster's store has no leader, so it has no quorum{detail}",
            ExitCode.UNREACHABLE,
            "make sure that most servers run: systemctl status 'clusterctl-*' on each",
        )
    if "database space exceeded" in brief:
        return Failure(
            f"the store is out of space and accepts no writes{detail}",
            ExitCode.UNREACHABLE,
            "clusterctl doctor",
        )
    return Failure(
        f"no answer from the cluster's store{detail}",
        ExitCode.UNREACHABLE,
        "check --endpoints and that etcd runs there: systemctl status clusterctl-etcd",
    )


def _system_failure(error: OSError) -> Failure | None:
    if isinstance(error, PermissionError):
        name = error.filename or "this"
        return Failure(f"no permission to use {name}", ExitCode.NOT_PERMITTED, "run this as root")
    if isinstance(error, FileNotFoundError | IsADirectoryError | NotADirectoryError):
        return Failure(f"{error.filename}: {error.strerror}", ExitCode.USAGE)
    if error.errno in (errno.ENOSPC, errno.EROFS, errno.EIO):
        return Failure(f"{error.filename or 'writing'}: {error.strerror}", ExitCode.FAILED)
    return None
