"""Generates a group with an NFS-Ganesha export on a mirrored or shared disk.

The kernel has one NFS server for each machine, with one list of clients. With a Ganesha for each
group, several exports run side by side and move on their own.
"""

import ipaddress

import click

from clusterctl.recipes._disk import Disk, with_disk
from clusterctl.recipes._recipe import Basics, Parsed, Piece, Recipe, Step, recipe

_PORT = 2049

_SETTINGS = """\
#!/bin/sh
set -eu
# Everybody may write at first, as in /tmp. Change that with chown and chmod on the owner.
[ -d {mount}/export ] || mkdir -m 1777 {mount}/export
mkdir -p {mount}/clients /run/ganesha
cat >{run}.conf <<'END'
NFS_CORE_PARAM {{
    Bind_Addr = {host};
    Protocols = 4;
    Enable_UDP = false;
    Enable_NLM = false;
    Enable_RQUOTA = false;
    Dbus_Name_Prefix = "{bus}";
}}
NFSv4 {{
    # Clients find the same server after a failover, and get their open files and locks back.
    Server_Scope = "{host}";
    Server_Owner = "{host}";
    RecoveryRoot = "{mount}/clients";
    # New files wait until all clients are back, for Grace_Period seconds at most.
    Lease_Lifetime = 20;
    Grace_Period = 30;
    Only_Numeric_Owners = true;
}}
NFS_KRB5 {{ Active_krb5 = false; }}
EXPORT {{
    Export_Id = 1;
    Path = "{mount}/export";
    Pseudo = "/{name}";
    SecType = sys;
    Squash = root_squash;
    Anonymous_Uid = 65534;
    Anonymous_Gid = 65534;
    FSAL {{ Name = VFS; }}
    CLIENT {{ Clients = {clients}; Access_Type = RW; }}
}}
END
"""


def _network(text: str) -> str:
    found = ipaddress.ip_network(text)
    if "%" in text:
        raise ValueError(f"{text!r} names an interface: write a network such as 10.0.0.0/24")
    return str(found.network_address if found.num_addresses == 1 else found)


@recipe()
@with_disk
@click.option(
    "--client",
    "clients",
    multiple=True,
    type=Parsed("network", _network),
    metavar="NETWORK",
    help="Network or address that may read and write the export; can be repeated."
    "  [default: the network of --address]",
)
def command(basics: Basics, disk: Disk, clients: tuple[str, ...]) -> Recipe:
    """Print a group with an NFS export, its disk and its address.

    \b
    clusterctl create nfs docs --address 10.0.0.9/24 --server n1 --server n2
    """
    name, mount, run = basics.name, f"/srv/{basics.name}", f"/run/ganesha/{basics.name}"
    script = _SETTINGS.format(
        name=name,
        mount=mount,
        run=run,
        host=basics.host,
        bus=f"group_{name.replace('-', '_')}",
        clients=", ".join(clients or (_own_network(basics),)),
    )
    settings = {
        "group": name,
        "type": "script",
        "dependsOn": [basics.named("disk")],
        "start": {"text": script},
    }
    install = Step(
        "Install NFS-Ganesha. Disable its default service and the kernel's nfs-server, which "
        "would occupy the NFS port on all addresses:",
        ("apt-get install nfs-ganesha nfs-ganesha-vfs", "systemctl disable --now nfs-ganesha"),
    )
    return Recipe(
        f"Group {name}: an NFSv4 export, on one server at a time. Clients use it with `mount -t "
        f"nfs4 {basics.url_host}:/{name} /mnt`.",
        (install,),
        (
            basics.group(),
            basics.floating_ip(),
            disk.piece(basics, mount, "The exported files and NFS client records."),
            Piece("Resource", basics.named("settings"), settings, "The export and its clients."),
            _server(basics, run),
            _monitor(basics),
        ),
    )


def _own_network(basics: Basics) -> str:
    network = ipaddress.ip_interface(basics.address).network
    if network.num_addresses == 1:
        raise click.UsageError("name the clients of the export, such as --client 10.0.0.0/24")
    return str(network)


def _server(basics: Basics, run: str) -> Piece:
    spec = {
        "group": basics.name,
        "type": "application",
        "dependsOn": [basics.named(what) for what in ("address", "disk", "settings")],
        "command": ["ganesha.nfsd", "-F", "-L", "STDERR", "-f", f"{run}.conf", "-p", f"{run}.pid"],
        "startedWhen": {"port": _PORT, "address": basics.host},
    }
    return Piece("Resource", basics.named("server"), spec, "This group's own NFS server.")


def _monitor(basics: Basics) -> Piece:
    spec = {
        "type": "nfs",
        "target": f"resource/{basics.named('server')}",
        "addresses": [basics.host],
        "interval": "10s",
        "timeout": "5s",
    }
    return Piece("Monitor", basics.named("answers"), spec, "Checks that the NFS server answers.")
