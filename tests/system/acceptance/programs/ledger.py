"""An HTTP service that stores numbers, for rows whose recipe leaves the program to the user.

    python -S ledger.py NAME PORT FILE

`PUT /17` answers once 17 is on disk, and `GET /` lists all numbers. The service takes no lock, so
only the cluster keeps two instances apart. NAME identifies the process to the observer.
"""

import contextlib
import os
import socket
import sys
from pathlib import Path


def serve(port: int, path: Path) -> None:
    with socket.create_server(("", port)) as listener, path.open("ab", buffering=0) as file:
        while True:
            with contextlib.suppress(OSError, ValueError), listener.accept()[0] as client:
                client.settimeout(5)
                method, target, *_ = client.recv(4096).split()
                if method == b"PUT":
                    file.write(b'"%d"\n' % int(target[1:]))
                    os.fsync(file.fileno())
                body = path.read_bytes() if method == b"GET" else b""
                client.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n" % len(body) + body)


if __name__ == "__main__":
    serve(int(sys.argv[2]), Path(sys.argv[3]))
