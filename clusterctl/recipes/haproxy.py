"""Generates a group that runs HAProxy with a floating IP address."""

import click

from clusterctl.recipes._recipe import Basics, Piece, Recipe, Step, recipe

_ALL_ADDRESSES = "all addresses, because only one server has the floating address"
_RUNS = "The address goes only to a server whose HAProxy is healthy."
_RELOADS = (
    "A standby's HAProxy runs with its own copy of the configuration until the group starts "
    "there. This script then reloads it, if the files have changed."
)
_RELOAD = """\
#!/bin/sh
changed=$(find /etc/haproxy -newer /run/haproxy.pid) && [ -z "$changed" ] && exit 0
# A failover would bring the same files, so a wrong configuration must not fail the group.
systemctl reload haproxy.service || echo "HAProxy keeps its previous configuration" >&2
"""


@recipe()
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    default=80,
    show_default=True,
    help="HTTP port of a frontend, which the cluster monitors.",
)
@click.option(
    "--runs",
    type=click.Choice(["once", "everywhere"]),
    default="once",
    show_default=True,
    help="With everywhere, HAProxy runs on each server and only the address moves, which is "
    "faster. A server gets the newest configuration together with the address.",
)
def command(basics: Basics, port: int, runs: str) -> Recipe:
    """Print a group with HAProxy and its address.

    \b
    clusterctl create haproxy front --address 10.0.0.9/24
    """
    about = "The systemd service of HAProxy."
    if runs == "everywhere":
        where, host = "on every server", "127.0.0.1"
        reload = {"group": basics.name, "type": "script", "start": {"text": _RELOAD}}
        proxy = [
            basics.service("haproxy.service", "proxy", about, {"runs": _RUNS}, runs=runs),
            Piece("Resource", basics.named("reload"), reload, _RELOADS),
        ]
        steps = _steps(_ALL_ADDRESSES, f":::{port} v4v6" if ":" in basics.host else f":{port}")
    else:
        where, host = "on one server at a time", basics.url_host
        proxy = [basics.service("haproxy.service", "proxy", about)]
        steps = _steps("the floating address", f"{basics.host}:{port}")
    return Recipe(
        f"Group {basics.name}: HAProxy at {basics.host}, {where}.",
        steps,
        (
            basics.group(),
            basics.floating_ip(),
            basics.config("/etc/haproxy", "*.dpkg-*"),
            *proxy,
            Piece(
                "Monitor",
                basics.named("answers"),
                {
                    "type": "http",
                    "target": f"resource/{basics.named('proxy')}",
                    "url": f"http://{host}:{port}/",
                    "expectStatus": ["200-599"],
                    "interval": "5s",
                    "timeout": "3s",
                },
                "Checks that HAProxy answers requests; systemd only knows that it runs.",
                {
                    "expectStatus": (
                        "503 counts as healthy: a failover would not restore missing backends."
                    )
                },
            ),
        ),
    )


def _steps(addresses: str, bind: str) -> tuple[Step, ...]:
    return (
        Step(
            "Install HAProxy. The cluster starts it, so disable it at boot:",
            ("apt-get install haproxy", "systemctl disable --now haproxy"),
        ),
        Step(
            "Write the same /etc/haproxy/haproxy.cfg on every server, with a frontend on "
            f"{addresses}:",
            (
                "frontend web",
                "    mode http",
                f"    bind {bind}",
                "    default_backend servers",
                "backend servers",
                "    mode http",
                "    server s1 SERVER:PORT check",
            ),
        ),
    )
