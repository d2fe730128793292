"""HAProxy with a floating IP address."""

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
            basics.service("haproxy.service", "proxy", "HAProxy, as systemd runs it."),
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
                "systemd says that HAProxy runs; this monitor says that it answers.",
                {
                    "expectStatus": "Also 503: without backends HAProxy would do no better on "
                    "another server."
                },
            ),
        ),
    )


def _steps(basics: Basics, port: int) -> tuple[Step, ...]:
    return (
        Step(
            "Install HAProxy. Let only the cluster start it, not the boot:",
            ("apt-get install haproxy", "systemctl disable --now haproxy"),
        ),
        Step(
            "Write the same /etc/haproxy/haproxy.cfg everywhere, with a frontend at the address:",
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
