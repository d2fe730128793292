"""The stand-in service and the client that `rehearse` runs inside its lab.

Standard library only.

Each stand-in service holds a lock on a file that the client can see. The client uses these locks to
find out where each group runs. It does not ask the cluster, which may be wrong or may have lost its
quorum.
"""

import asyncio
import fcntl
import json
import select
import socket
import sys
import time
from contextlib import suppress
from pathlib import Path

SHARED = Path("/srv")
LOOK_EVERY_S = 0.02
ANSWER_S = 0.5
_IP_FREEBIND = 15


def stand_in(group: str, endpoints: list[tuple[str, int]]) -> None:
    """Accept connections in place of a real service, until the process is killed.

    If `group` is given, also signal to the client that the whole group has started.
    """
    listeners = []
    for address, port in endpoints:
        listener = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.setsockopt(socket.SOL_IP, _IP_FREEBIND, 1)  # the address may start after it
        listener.bind((address, port))
        listener.listen()
        listeners.append(listener)
    if group:
        lock = (SHARED / f"{group}@{socket.gethostname()}").open("w")
        fcntl.flock(lock, fcntl.LOCK_EX)
    while True:
        for listener in select.select(listeners, [], [])[0]:
            with suppress(OSError):
                listener.accept()[0].close()


def _is_locked(path: Path) -> bool:
    with path.open() as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def _servers_of(group: str) -> list[str]:
    return sorted(p.name.partition("@")[2] for p in SHARED.glob(f"{group}@*") if _is_locked(p))


async def _answers(address: str, port: int) -> bool:
    try:
        async with asyncio.timeout(ANSWER_S):
            _, writer = await asyncio.open_connection(address, port)
    except OSError:
        return False
    writer.close()
    return True


async def _watch(group: str, endpoints: list[tuple[str, int]]) -> None:
    """Report each change of where the group runs, and of whether all its ports answer."""
    last = None
    while True:
        at, servers = time.time(), _servers_of(group)
        serves = bool(servers) and all(await asyncio.gather(*(_answers(*e) for e in endpoints)))
        if (servers, serves) != last:
            last = (servers, serves)
            seen = {"group": group, "servers": servers, "serves": serves, "at": at}
            print(json.dumps({"event": "seen", **seen}), flush=True)
        await asyncio.sleep(LOOK_EVERY_S)


async def client(groups: dict[str, list[tuple[str, int]]]) -> None:
    """Report where each group runs and whether its ports answer, until standard input closes."""
    print(json.dumps({"event": "ready"}), flush=True)
    watching = [asyncio.create_task(_watch(*group)) for group in groups.items()]
    await asyncio.to_thread(sys.stdin.read)
    for task in watching:
        task.cancel()


if __name__ == "__main__":
    if sys.argv[1] == "client":
        asyncio.run(client(json.loads(sys.argv[2])))
    else:
        stand_in(*json.loads(sys.argv[2]))
