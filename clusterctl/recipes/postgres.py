"""Generates a group that runs Debian's PostgreSQL on a mirrored or shared disk."""

import ipaddress
import re

import click

from clusterctl.recipes._disk import EXISTING_DATABASE, REQUIRE_ON_DISK, Disk, with_disk
from clusterctl.recipes._recipe import Basics, Piece, Recipe, Step, recipe

_HOME = "/var/lib/postgresql"
_RELEASES = range(10, 26)
_DEFAULT_RELEASE = 17

# The server applies pg_hba.conf before it asks for a password, so the probe needs no account.
_ADMITS = """\
bin=/usr/lib/postgresql/RELEASE/bin
said=$($bin/psql --no-psqlrc --no-password --command= 2>&1) && exit 0
case $said in *"no password supplied"* | *"does not exist"*) exit 0 ;; esac
$bin/pg_isready --quiet
[ $? = 1 ] && exit 0  # it still recovers
echo "$said"
exit 1
"""

_FIRST_START = """\
#!/bin/sh
# Makes the database if the disk has none yet. Its settings are in /etc/postgresql/RELEASE/main.
set -eu
data=/var/lib/postgresql/RELEASE/main
# The mount points of this group's disks, separated by spaces.
disks="/var/lib/postgresql"
REQUIRE_ON_DISK
# With a directory outside the disk PostgreSQL would run, too, but on data that stay on this server.
used=$(runuser -u postgres -- /usr/lib/postgresql/RELEASE/bin/postgres -C data_directory \\
    -c config_file=/etc/postgresql/RELEASE/main/postgresql.conf) || {
    echo "cannot read data_directory: correct /etc/postgresql/RELEASE/main/postgresql.conf" >&2
    exit 1
}
used=$(realpath -m "$used")
disk=$(realpath /var/lib/postgresql)
case $used in "$disk"/*) ;; *)
    echo "data_directory is $used, which is not on the disk: move it to $data" >&2
    exit 1 ;;
esac
require_on_disk pg_wal "$used/pg_wal"
for link in "$used"/pg_tblspc/*; do
    require_on_disk "tablespace ${link##*/}" "$link"
done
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
""".replace("REQUIRE_ON_DISK\n", REQUIRE_ON_DISK)


@recipe()
@with_disk
@click.option(
    "--release",
    type=click.IntRange(10, 99),
    help="Major version of PostgreSQL: Debian 13 has 17, Debian 12 has 15."
    f"  [default: the version installed on the servers, otherwise {_DEFAULT_RELEASE}]",
)
def command(basics: Basics, disk: Disk, release: int | None) -> Recipe:
    """Print a group with PostgreSQL, its disk and its address.

    \b
    clusterctl create postgres db --address 10.0.0.9/24 --server n1 --server n2
    """
    first, server = basics.named("init"), basics.named("server")
    release = release or _release_in_use(basics, server) or _installed_release(basics)
    config = basics.config(_settings(release), "start.conf")
    script = _FIRST_START.replace("RELEASE", str(release))
    return Recipe(
        f"Group {basics.name}: PostgreSQL {release} at {basics.host}, on one server at a time.",
        _steps(basics, release),
        (
            basics.group(),
            basics.floating_ip(),
            disk.piece(basics, _HOME, "The databases."),
            config,
            Piece(
                "Resource",
                first,
                {
                    "group": basics.name,
                    "type": "script",
                    "dependsOn": [basics.named("disk"), config.name],
                    "cwd": _settings(release),
                    "start": {"text": script},
                    "startTimeout": "2m",
                },
                "Creates an empty database at the first start.",
                {"cwd": "Lets `plan` and `status` report a server that lacks this release."},
            ),
            basics.service(
                f"postgresql@{release}-main.service",
                "server",
                "The systemd service of PostgreSQL.",
                dependsOn=[basics.named("address"), basics.named("disk"), config.name, first],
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
                "Checks that PostgreSQL answers; systemd only knows that it runs.",
                {"successExitCodes": "Exit code 1 means that PostgreSQL is still in recovery."},
            ),
            basics.client_probe(
                server,
                "Connects to the floating address, and disconnects when PostgreSQL asks for a "
                "password. If pg_hba.conf names single users, databases or hosts, add a line for "
                "this probe: it connects from the floating address.",
                command=["sh", "-c", _ADMITS.replace("RELEASE", str(release))],
                env={"PGHOST": basics.host, "PGUSER": "clusterctl_probe", "PGDATABASE": "postgres"},
                user="nobody",
            ),
        ),
    )


def _settings(release: int) -> str:
    return f"/etc/postgresql/{release}/main"


def _release_in_use(basics: Basics, server: str) -> int | None:
    """Return an existing group's PostgreSQL release, because no other can read its data."""
    unit = getattr(basics.facts().spec_of(server), "unit", "")
    found = re.fullmatch(r"postgresql@(\d+)-main\.service", unit)
    return int(found[1]) if found else None


def _installed_release(basics: Basics) -> int:
    """Return the only release that has an instance `main` on the servers."""
    programs = [
        {"command": [f"/usr/lib/postgresql/{release}/bin/postgres"], "cwd": _settings(release)}
        for release in _RELEASES
    ]
    facts = basics.facts()
    answers = facts.could_start(programs, basics.servers, "which PostgreSQL is installed")
    found = {
        release: servers
        for number, release in enumerate(_RELEASES)
        if (servers := [server for server, said in answers.items() if said[number]])
    }
    if len(found) > 1:
        shown = ", ".join(f"{one} on {' and '.join(servers)}" for one, servers in found.items())
        raise click.UsageError(f"the servers have PostgreSQL {shown}: choose with --release")
    wanted = basics.servers or facts.specs.servers
    late = [server for server in wanted if server in facts.reporting and server not in answers]
    if late and not found:  # the spec could not start with a wrongly guessed release
        raise click.UsageError(
            f"the PostgreSQL release is unknown, because {' and '.join(late)} did not answer in "
            "time: try again, or give --release"
        )
    if answers and not found:
        facts.note(
            f"no PostgreSQL was found; {_DEFAULT_RELEASE} is used, unless you give --release"
        )
    return next(iter(found), _DEFAULT_RELEASE)


def _steps(basics: Basics, release: int) -> tuple[Step, ...]:
    settings = _settings(release)
    clients = ipaddress.ip_interface(basics.address).network
    network = clients if clients.num_addresses > 1 else "NETWORK"
    return (
        Step(
            f"Install PostgreSQL {release}. The cluster starts it, so disable it at boot:",
            (
                f"apt-get install postgresql-{release}",
                f"echo manual >{settings}/start.conf",
                "systemctl daemon-reload",
                "systemctl stop postgresql",
            ),
        ),
        Step(
            "Allow client connections, in the same way on each server:",
            (
                f"echo \"listen_addresses = '*'\" >{settings}/conf.d/cluster.conf",
                f"echo 'host all all {network} scram-sha-256' >>{settings}/pg_hba.conf",
            ),
        ),
        Step(f"Mounting the disk hides any databases that are now in {_HOME}. {EXISTING_DATABASE}"),
    )
