"""Generates a group that runs HAProxy with a floating IP address."""

import click

from clusterctl.recipes._recipe import Basics, Piece, Recipe, Step, recipe


@recipe()
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    default=80,
    show_default=True,
    help="HTTP port of a frontend, which the cluster monitors.",
)
def command(basics: Basics, port: int) -> Recipe:
    """Print a group with HAProxy and its address.

    \b
    clusterctl create haproxy front --address 10.0.0.9/24
    """
    return Recipe(
        f"Group {basics.name}: HAProxy at {basics.host}, on one server at a time.",
        _steps(basics, port),
        (
            basics.group(),
            basics.floating_ip(),
            basics.config("/etc/haproxy", "*.dpkg-*"),
            basics.service("haproxy.service", "proxy", "The systemd service of HAProxy."),
            Piece(
                "Monitor",
                basics.named("answers"),
                {
                    "type": "http",
                    "target": f"resource/{basics.named('proxy')}",
                    "url": f"http://{basics.url_host}:{port}/",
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


def _steps(basics: Basics, port: int) -> tuple[Step, ...]:
    return (
        Step(
            "Install HAProxy. The cluster starts it, so disable it at boot:",
            ("apt-get install haproxy", "systemctl disable --now haproxy"),
        ),
        Step(
            "Write the same /etc/haproxy/haproxy.cfg on every server, with a frontend on the "
            "floating address:",
            (
                "frontend web",
                "    mode http",
                f"    bind {basics.host}:{port}",
                "    default_backend servers",
                "backend servers",
                "    mode http",
                "    server s1 SERVER:PORT check",
            ),
        ),
    )
