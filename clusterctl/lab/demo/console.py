"""Opens the console of a lab, for `clusterctl demo --console`."""

import json
import time

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.lab.demo.story import STEP_S, Lab
from clusterctl.lab.plan import load

LISTENER = """\
apiVersion: clusterctl/v1
kind: Listener
metadata: {name: console}
spec: {network: private, port: 7443, serve: [console]}
"""


def open_console(lab: Lab) -> dict[str, str]:
    """Enable the web console on every server, and return the URLs by server name.

    Raises `Failure`.
    """
    file = lab.directory / "console.yaml"
    file.write_text(LISTENER)
    lab.clusterctl("apply", "-f", str(file))
    deadline = time.monotonic() + STEP_S
    while time.monotonic() < deadline:
        (found,) = json.loads(lab.clusterctl("get", "listener/console", "-o", "json"))
        urls: dict[str, str] = found["status"]["urls"]
        if len(urls) == len(load(lab.directory).servers):
            return urls
        time.sleep(1.0)
    raise Failure(f"not all consoles opened within {STEP_S:g} s", ExitCode.TIMEOUT)


def login_link(lab: Lab) -> str:
    return lab.clusterctl("console", "--print-url").strip()


def invitation(lab: Lab, urls: dict[str, str]) -> str:
    """Return the text that tells the user how to log in to the console, and what to try there."""
    folder = lab.directory
    return (
        f"\nThe lab stays up. This link logs you in to its console, once:\n"
        f"  {login_link(lab)}\n"
        f"Your browser does not know the lab's CA. Accept the certificate of each server, so that\n"
        f"it can go on with another one:\n"
        f"  {'  '.join(urls.values())}\n"
        f"Then break something, and watch:\n"
        f"  export CLUSTERCTL_CONTEXT={folder}/context.yaml CLUSTERCTL_LAB={folder}\n"
        f"  clusterctl lab crash n1\n"
        f"  clusterctl console --print-url     # another link\n"
        f"  clusterctl lab down"
    )
