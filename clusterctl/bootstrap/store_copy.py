"""Runs a copy of this member's data as a single-member store, so that `recovery` can read it.

The member's original data is not modified. The copy still has the identity of the old store, so it
must never communicate with a real member. It therefore has no peer certificate, and listens for
peers only on a Unix socket.
"""

import asyncio
import json
import shutil
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from pathlib import Path

from clusterctl.bootstrap.etcd_member import LOOPBACK
from clusterctl.bootstrap.first_server import open_store
from clusterctl.host.layout import BootstrapError, Layout, write_file
from reconciler.decide.keys import Keys
from reconciler.ports.store import QUOTA_BYTES, Indeterminate, Store, Unavailable

PEER_SOCKET = "unix://peer:0"  # etcd makes it in its working directory
RESERVE_BYTES = 256 * 1024**2
"""Space that the copy leaves free: for etcd's log files, and for workloads on the same disk."""
NEXT = "run this on another survivor, or use `clusterctl backup restore`"


@asynccontextmanager
async def opened_copy(layout: Layout, cluster: str, wait_s: float) -> AsyncIterator[Store]:
    """Yield a running copy of this member's store, and delete the copy afterwards.

    The member itself must be stopped.

    Raises `BootstrapError`.
    """
    folder, log = layout.state / "etcd.copy", layout.state / "etcd.copy.log"
    shutil.rmtree(folder, ignore_errors=True)  # left by an interrupted attempt
    with ExitStack() as cleanup:
        cleanup.callback(shutil.rmtree, folder, ignore_errors=True)
        try:
            _copy(layout.etcd_data / "member", folder)
            endpoint = f"https://{LOOPBACK}:{cleanup.enter_context(_reserved_port())}"
            write_file(folder / "etcd.yaml", _config(layout, folder, endpoint))
            write_file(log, "")
            with log.open("ab") as output:
                process = await asyncio.create_subprocess_exec(
                    *("setpriv", "--pdeathsig", "KILL", "etcd", "--config-file", "etcd.yaml"),
                    cwd=folder,
                    stdin=asyncio.subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                )
        except OSError as error:
            raise BootstrapError(f"the store's data cannot be copied: {error}") from error
        try:
            store = open_store(layout, cluster, (endpoint,))
            try:
                if not await _answers(store, Keys(cluster), process, wait_s):
                    raise BootstrapError(f"etcd cannot open the store's data (see {log}): {NEXT}")
                log.unlink()
                yield store
            finally:
                await store.close()
        finally:
            with suppress(ProcessLookupError):
                process.kill()
            await process.wait()


def _copy(member: Path, folder: Path) -> None:
    needed = RESERVE_BYTES + sum(path.stat().st_size for path in member.rglob("*"))
    if shutil.disk_usage(folder.parent).free < needed:
        raise BootstrapError(
            f"a copy of the store needs {needed // 1024**2} MiB in {folder.parent}: free some space"
        )
    folder.mkdir(mode=0o700)
    shutil.copytree(member, folder / "member")


@contextmanager
def _reserved_port() -> Iterator[int]:
    """Hold a port, so that the kernel gives it to no other program before etcd listens on it.

    etcd can bind it all the same: it sets SO_REUSEADDR too, and this socket does not listen.
    """
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind((LOOPBACK, 0))
        yield int(reservation.getsockname()[1])


def _config(layout: Layout, folder: Path, endpoint: str) -> str:
    return json.dumps(
        {
            "name": "copy",
            "data-dir": str(folder),
            "force-new-cluster": True,
            "listen-peer-urls": PEER_SOCKET,
            "initial-advertise-peer-urls": PEER_SOCKET,
            "initial-cluster": f"copy={PEER_SOCKET}",
            "listen-client-urls": endpoint,
            "advertise-client-urls": endpoint,
            "client-transport-security": {
                "cert-file": str(layout.certificate("server")),
                "key-file": str(layout.key("server")),
                "trusted-ca-file": str(layout.certificate("ca")),
                "client-cert-auth": True,
            },
            "quota-backend-bytes": 2 * QUOTA_BYTES,
            "enable-grpc-gateway": False,
            "logger": "zap",
        }
    )


async def _answers(
    store: Store, keys: Keys, process: asyncio.subprocess.Process, wait_s: float
) -> bool:
    deadline = asyncio.get_running_loop().time() + wait_s
    while process.returncode is None and asyncio.get_running_loop().time() < deadline:
        try:
            await store.get(keys.head)
        except (Unavailable, Indeterminate):
            await asyncio.sleep(0.1)
        else:
            return True
    return False
