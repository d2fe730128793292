"""One long TCP connection between a client and a service, for fault tests. Standard library only.

conversation.py serve PORT          answers each number with itself and the service's pid
conversation.py talk ADDRESS PORT   sends a number, waits for its answer, and so on, each 20 ms;
                                    one JSON line {t, number, pid} an answer; ends with the
                                    connection
"""

import json
import os
import socket
import sys
import time

EVERY_S = 0.02


def serve(port: int) -> None:
    with socket.create_server(("", port)) as listener:
        while True:
            connection, _ = listener.accept()
            with connection, connection.makefile("rw") as lines:
                for line in lines:
                    lines.write(f"{line.strip()} {os.getpid()}\n")
                    lines.flush()


def talk(address: str, port: int) -> None:
    with socket.create_connection((address, port), 10) as connection:
        connection.settimeout(60)
        with connection.makefile("rw") as lines:
            for number in range(1_000_000):
                lines.write(f"{number}\n")
                lines.flush()
                answered, pid = lines.readline().split()
                said = {"t": time.monotonic(), "number": int(answered), "pid": int(pid)}
                print(json.dumps(said), flush=True)
                time.sleep(EVERY_S)


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        serve(int(sys.argv[2]))
    else:
        talk(sys.argv[2], int(sys.argv[3]))
