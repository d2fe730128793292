"""An HTTP service that stores numbers, for rows whose recipe leaves the program to the user.

    python -S ledger.py NAME PORT FILE [ROLE]

`PUT /17` answers once 17 is on disk, and `GET /` lists all numbers. The service takes no lock, so
only the cluster keeps two instances apart. NAME identifies the process to the observer. FILE may
be a block device. With ROLE, the service answers only while that file says `Promoted`.
"""

import contextlib
import os
import socket
import sys
from pathlib import Path

SLOT = 16
"""On a block device, each number has its own place of this size."""
SLOTS = 1 << 17


def is_promoted(role: Path) -> bool:
    return role.read_text() == "Promoted\n"


def serve(port: int, path: Path, role: Path | None = None) -> None:
    is_device = path.is_block_device()
    with (
        socket.create_server(("", port)) as listener,
        path.open("r+b" if is_device else "ab", buffering=0) as file,
    ):
        while True:
            with contextlib.suppress(OSError, ValueError), listener.accept()[0] as client:
                client.settimeout(5)
                method, target, *_ = client.recv(4096).split()
                if role is not None and not is_promoted(role):
                    continue
                body = b""
                if method == b"PUT":
                    if is_device:
                        file.seek(int(target[1:]) * SLOT)
                    file.write(b'"%d"\n' % int(target[1:]))
                    os.fsync(file.fileno())
                elif is_device:
                    body = os.pread(file.fileno(), SLOTS * SLOT, 0).replace(b"\0", b"")
                else:
                    body = path.read_bytes()
                client.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n" % len(body) + body)


if __name__ == "__main__":
    serve(int(sys.argv[2]), *map(Path, sys.argv[3:]))
