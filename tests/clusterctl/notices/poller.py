"""Runs on a lab's client: asks all servers for the group in turn, and notes who else says 200."""

import http.client
import ssl
import time
from pathlib import Path

trust = ssl.create_default_context(cafile="/srv/ca.crt")
servers = {
    f"n{n}": http.client.HTTPSConnection(f"10.77.2.1{n}", 7480, timeout=0.5, context=trust)
    for n in (1, 2, 3)
}
last = ""
while not Path("/srv/stop").exists():
    for name, connection in servers.items():
        try:
            connection.request("GET", "/groups/shop")
            answer = connection.getresponse()
            answer.read()
        except (OSError, http.client.HTTPException):
            connection.close()
            continue
        if answer.status == 200 and name != last:
            last = name
            with Path("/srv/answers").open("a") as file:
                print(name, file=file)
    time.sleep(0.01)
