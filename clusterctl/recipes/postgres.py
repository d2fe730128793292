"""PostgreSQL as Debian packages it, on a disk that moves with it."""

import ipaddress

import click

from clusterctl.recipes._disk import Disk, with_disk
from clusterctl.recipes._recipe import Basics, Piece, Recipe, Step, recipe

_HOME = "/var/lib/postgresql"

_FIRST_START = """\
#!/bin/sh
# Makes the database if the disk has none yet. Its settings are in /etc/postgresql/RELEASE/main.
set -eu
data=/var/lib/postgresql/RELEASE/main
if [ ! -s $data/PG_VERSION ]; then
    other=$(find -H /var/lib/postgresql -maxdepth 6 -name PG_VERSION ! -path '*.clusterctl-init/*')
    if [ -n "$other" ]; then
        echo "found $other: move or upgrade that database to $data" >&2
        exit 1
    fi
    # Under another name until it is whole: the server may lose its power right here.
    new=$data.clusterctl-init
    rm -rf $new
    install -d -o postgres -g postgres /var/lib/postgresql /var/lib/postgresql/RELEASE
    runuser -u postgres -- /usr/lib/postgresql/RELEASE/bin/initdb -D $new --auth=peer \\
        --encoding=UTF8 --locale=C.UTF-8
    mv -T $new $data
    sync
fi
# Left by a server that lost its power. Nobody else uses this disk: the cluster sees to that.
rm -f $data/postmaster.pid
"""


@recipe()
@with_disk
@click.option(
    "--release",
    type=click.IntRange(10, 99),
    default=17,
    show_default=True,
    help="Major version of PostgreSQL: Debian 13 has 17, Debian 12 has 15.",
)
def command(basics: Basics, disk: Disk, release: int) -> Recipe:
    """Print a group with PostgreSQL, its disk and its address.

    \b
    clusterctl create postgres db --address 10.0.0.9/24 --server n1 --server n2
    """
    first, server = basics.named("init"), basics.named("server")
    script = _FIRST_START.replace("RELEASE", str(release))
    return Recipe(
        f"Group {basics.name}: PostgreSQL {release} at {basics.host}, on one server at a time.",
        _steps(basics, release),
        (
            basics.group(),
            basics.floating_ip(),
            disk.piece(basics, _HOME, "The databases."),
            Piece(
                "Resource",
                first,
                {
                    "group": basics.name,
                    "type": "script",
                    "dependsOn": [basics.named("disk")],
                    "start": {"text": script},
                    "startTimeout": "2m",
                },
                "Makes an empty database at the very first start.",
            ),
            basics.service(
                f"postgresql@{release}-main.service",
                "server",
                "PostgreSQL, as systemd runs it.",
                dependsOn=[basics.named("address"), basics.named("disk"), first],
            ),
            Piece(
                "Monitor",
                basics.named("answers"),
                {
                    "type": "custom",
                    "target": f"resource/{server}",
                    "command": ["pg_isready", "--quiet"],
                    "successExitCodes": [0, 1],
                    "interval": "10s",
                    "timeout": "5s",
                },
                "systemd says that PostgreSQL runs; this monitor says that it answers.",
                {"successExitCodes": "1: it is there, but still recovers."},
            ),
        ),
    )


def _steps(basics: Basics, release: int) -> tuple[Step, ...]:
    settings = f"/etc/postgresql/{release}/main"
    clients = ipaddress.ip_interface(basics.address).network
    network = clients if clients.num_addresses > 1 else "NETWORK"
    return (
        Step(
            f"Install PostgreSQL {release}. Let only the cluster start it, not the boot:",
            (
                f"apt-get install postgresql-{release}",
                f"echo manual >{settings}/start.conf",
                "systemctl daemon-reload",
                "systemctl stop postgresql",
            ),
        ),
        Step(
            "Let clients in, alike on each server:",
            (
                f"echo \"listen_addresses = '*'\" >{settings}/conf.d/cluster.conf",
                f"echo 'host all all {network} scram-sha-256' >>{settings}/pg_hba.conf",
            ),
        ),
        Step(f"Databases that are in {_HOME} now are hidden by the disk: dump them before."),
    )
