"""The option that chooses the store's ports, for `cluster init` and `lab up`."""

import click

from clusterctl.host.layout import CLIENT_PORT, ENROLMENT_PORT, PEER_PORT


def _ports(_context: click.Context, _option: click.Parameter, text: str) -> tuple[int, int]:
    ports = [int(word) if word.isdecimal() and len(word) < 6 else 0 for word in text.split(",")]
    usable = {port for port in ports if 0 < port < 65536 and port != ENROLMENT_PORT}
    if len(ports) != 2 or len(usable) != 2:
        raise click.BadParameter("expected two different ports, not 7401, such as 12379,12380")
    return ports[0], ports[1]


store_ports_option = click.option(
    "--store-ports",
    metavar="CLIENT,PEER",
    default=f"{CLIENT_PORT},{PEER_PORT}",
    show_default=True,
    callback=_ports,
    help="TCP ports of etcd on every server.",
)
