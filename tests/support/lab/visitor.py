"""Requests a page again and again, and appends the name of the server that answered to a log.

    python -S visitor.py ADDRESS LOG

A request that fails is logged with its error. The timeout is long, so a slow machine causes none.
"""

import http.client
import sys
import time
from contextlib import closing

TIMEOUT_S = 20.0
INTERVAL_S = 0.02


def visit(address: str) -> str:
    try:
        with closing(http.client.HTTPConnection(address, timeout=TIMEOUT_S)) as connection:
            connection.request("GET", "/")
            answer = connection.getresponse()
            answer.read()
    except (OSError, http.client.HTTPException) as error:
        return f"failed: {error!r}"
    return answer.getheader("X-Server", "") if answer.status == 200 else f"failed: {answer.status}"


if __name__ == "__main__":
    with open(sys.argv[2], "a", buffering=1) as log:  # noqa: PTH123
        while True:
            print(visit(sys.argv[1]), file=log)
            time.sleep(INTERVAL_S)
