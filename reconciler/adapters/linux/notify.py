"""Reports the state of this process to systemd (`Type=notify`). Does nothing without systemd.

The agent reports *ready* once it has read its configuration and starts its loops. It does not wait
for its first session with the store, because that needs a quorum. Otherwise systemd would terminate
a healthy agent that starts before the other servers do.
"""

import os
import socket
from collections.abc import Sequence

READY = "READY=1"
STOPPING = "STOPPING=1"


def notify(*states: str) -> str | None:
    """Send `states` to the service manager. Return the reason if that failed.

    This never raises: the agent continues without its supervisor.
    """
    return _send(states, ())


def keep_descriptor(name: str, descriptor: int) -> str | None:
    """Ask systemd to keep a file open while the agent restarts (`FileDescriptorStoreMax=`).

    Return the reason if the request could not be sent. Without systemd, the file is not kept open.
    """
    return _send(("FDSTORE=1", f"FDNAME={name}"), (descriptor,))


def _send(states: Sequence[str], descriptors: Sequence[int]) -> str | None:
    path = os.environ.get("NOTIFY_SOCKET", "")
    if not path:
        return None
    address = f"\0{path[1:]}" if path.startswith("@") else path
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as sender:
            sender.settimeout(1.0)
            sender.connect(address)
            socket.send_fds(sender, ["\n".join(states).encode()], list(descriptors))
    except OSError as error:
        return str(error)
    return None
