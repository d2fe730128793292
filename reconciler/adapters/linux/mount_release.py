"""Flushes file systems, and runs `reconciler.disks.release` to free them from other namespaces."""

import json
from contextlib import suppress

from reconciler import children
from reconciler.adapters.linux.command import OUTPUT_LIMIT, run
from reconciler.ports.host import HostError
from specs.program import DEFAULT_PATH

_ENVIRONMENT = children.environment(DEFAULT_PATH)


async def flush(directory: str, timeout_s: float) -> None:
    """Flush a file system, so that closed files survive a stop that ends in a reset.

    Exit codes are ignored: a file system whose disk has failed must still be unmounted.
    """
    # A file system that a backup has frozen would outlive its last mount.
    with suppress(HostError):
        await run(["fsfreeze", "--unfreeze", directory], timeout_s, _ENVIRONMENT)
    await run(["sync", "--file-system", directory], timeout_s, _ENVIRONMENT)


def command(**request: object) -> list[str]:
    return children.command("reconciler.disks.release", json.dumps(request))


async def release(timeout_s: float, **request: object) -> str:
    """Release a file system from other mount namespaces, using a child process.

    Return a description of the processes that had to be terminated, or "". Raises `HostError`.
    """
    code, output = await run(command(**request), timeout_s, _ENVIRONMENT, limit=OUTPUT_LIMIT)
    if code:
        raise HostError(
            (
                output.splitlines()
                or [f"releasing the disk from other mount namespaces failed with code {code}"]
            )[-1]
        )
    return output
