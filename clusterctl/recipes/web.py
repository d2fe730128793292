"""Generates a group with a web server (a systemd service) and a floating IP address."""

import click

from clusterctl.recipes._recipe import UNIT, Basics, Piece, Recipe, Step, recipe


@recipe()
@click.option(
    "--service",
    "unit",
    type=UNIT,
    default="nginx",
    show_default=True,
    help="systemd unit of the web server.",
)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    default=80,
    show_default=True,
    help="HTTP port of the web server, which the cluster monitors.",
)
@click.option(
    "--config",
    metavar="PATH",
    help="File or directory to synchronise between the servers, such as /etc/nginx. The first "
    "server's files replace those on the other servers; the replaced files are saved.",
)
def command(basics: Basics, unit: str, port: int, config: str | None) -> Recipe:
    """Print a group with a web server and its address.

    \b
    clusterctl create web shop --address 10.0.0.9/24 --service apache2
    """
    first = "Install the web server and its pages. The cluster starts it, so disable it at boot:"
    monitor = {
        "type": "http",
        "target": f"resource/{basics.named('server')}",
        "url": f"http://{basics.url_host}:{port}/",
        "interval": "5s",
        "timeout": "3s",
    }
    steps = [Step(first, (f"systemctl disable --now {unit}",))]
    # Only on request: these folders often hold a server's own sites, addresses and keys.
    if not config:
        steps.append(
            Step("Keep its configuration in sync, or create the group with --config PATH.")
        )
    return Recipe(
        f"Group {basics.name}: {unit} at {basics.host}, on one server at a time.",
        tuple(steps),
        (
            basics.group(),
            basics.floating_ip(),
            *([basics.config(config, "*.dpkg-*")] if config else []),
            basics.service(unit, "server", "The web server's systemd service."),
            Piece("Monitor", basics.named("answers"), monitor, "Probes the site over HTTP."),
        ),
    )
