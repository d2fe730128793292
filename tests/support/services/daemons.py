"""BIRD, FRR and BIND on a bed, and the resources that use them."""

import shutil
import subprocess

from specs.resource import Resource
from tests.support.services.bed import HERE, THERE, Bed, resource, until

ADDRESS, SIX = "10.88.0.10", "fd88::10"
SECRET = "c2VjcmV0IG9mIHRoZSB0ZXN0cywgMzIgYnl0ZXMgbG8="
KEY = f'key "cluster" {{ algorithm hmac-sha256; secret "{SECRET}"; }};\n'
ZONE = "$TTL 60\n@ SOA ns.example.org. root 1 60 60 60 60\n@ NS ns.example.org.\n"
_OSPF = 'interface "pub0" { type ptp; hello 1; dead 20; retransmit 2; };'
_BIRD = {
    "bgp": "bgp up { local as 650ME; neighbor 10.77.2.PEER as 650PEER; connect delay time 1; "
    "connect retry time 1; ipv4 { import all; export WHAT; }; ipv6 { import all; export WHAT; }; }",
    "ospf": f"ospf up {{ ipv4 {{ export WHAT; }}; area 0 {{ {_OSPF} }}; }}",
    "stub": f'ospf up {{ area 0 {{ {_OSPF} interface "lo" {{ stub; }}; }}; }}',
    "rip": 'rip up { ipv4 { export WHAT; }; interface "pub0" { update time 1; }; }',
}
_FRR = {
    "bgp": f"router bgp 65011\n bgp router-id {HERE}\n no bgp ebgp-requires-policy\n"
    f" neighbor {THERE} remote-as 65012\n address-family ipv4 unicast\n",
    "ospf": "interface pub0\n ip ospf network point-to-point\n ip ospf hello-interval 1\n"
    f" ip ospf dead-interval 20\n ip ospf area 0\nrouter ospf\n ospf router-id {HERE}\n",
    "rip": "router rip\n version 2\n network pub0\n",
}


def bird(
    bed: Bed, protocol: str, *, router: bool = False, export: str = "all"
) -> subprocess.Popen[bytes]:
    name, me, peer = ("router", "12", "11") if router else ("bird", "11", "12")
    kernel = "protocol kernel { ipv4 { export all; }; } protocol kernel { ipv6 { export all; }; }"
    own = kernel if router else 'protocol direct { ipv4; ipv6; interface "lo"; }'
    session = _BIRD[protocol].replace("ME", me).replace("PEER", peer).replace("WHAT", export)
    text = f"router id 10.77.2.{me}; protocol device {{}} {own} protocol {session}\n"
    options = ("-c", bed.file(f"{name}.conf", text), "-s", f"{bed.directory}/{name}")
    return bed.start(bed.there if router else bed.here, "bird", "-f", *options)


async def frr(bed: Bed, protocol: str) -> subprocess.Popen[bytes]:
    run = bed.directory / "frr"
    run.mkdir()
    shutil.chown(run, "frr", "frr")
    for name, text in (
        ("zebra", ""),
        (f"{protocol}d", f"{_FRR[protocol]} redistribute connected\n"),
    ):
        files = ("-f", bed.file(f"{name}.conf", text), "-i", f"{run}/{name}.pid")
        sockets = ("-z", f"{run}/api", "--vty_socket", str(run), "-P", "0")
        process = bed.start(bed.here, f"/usr/lib/frr/{name}", *files, *sockets)
        await until((run / f"{name}.vty").exists)
    return process


def routed_address(bed: Bed, daemon: str = "bird", **more: object) -> Resource:
    spec = {"address": ADDRESS, "daemon": daemon, "socket": f"{bed.directory}/{daemon}"}
    return resource("virtual-ip", **{**spec, **more})


def named_conf(directory: object, policies: dict[str, str]) -> str:
    """Return the configuration of a BIND that asks nobody else, with a policy for each zone."""
    options = "recursion no; notify no; dnssec-validation no; pid-file none; session-keyfile none;"
    zones = (
        f'zone "{zone}" {{ type primary; file "{zone}"; update-policy {{ {policy}; }}; }};\n'
        for zone, policy in policies.items()
    )
    return (
        f'{KEY}options {{ directory "{directory}"; {options} }}; controls {{}};\n{"".join(zones)}'
    )


async def bind(bed: Bed) -> subprocess.Popen[bytes]:
    others = "taken A 10.77.2.9\nalias CNAME taken\n*.wild A 10.77.2.8\nshop TXT hello\n"
    zones = {
        "example.org": f"ns A {THERE}\n{others}",
        "77.10.in-addr.arpa": "9.2 PTR taken.example.org.\n",
        "d.f.ip6.arpa": "",
    }
    for zone, records in zones.items():
        bed.file(zone, ZONE + records)
    policy = "deny cluster name closed.example.org ANY; grant cluster zonesub ANY"
    file = bed.file("named.conf", named_conf(bed.directory, dict.fromkeys(zones, policy)))
    process = bed.start(bed.there, "named", "-f", "-n", "1", "-L", "/dev/null", "-c", file)
    await until(lambda: dig(bed, "ns.example.org") == [THERE])
    return process


def dig(bed: Bed, *question: str) -> list[str]:
    return sorted(bed.client("dig", "+short", "+tries=1", f"@{THERE}", *question).splitlines())


def dns_name(bed: Bed, called: str = "one", secret: str = KEY, **more: object) -> Resource:
    key = {"name": "cluster", "secret": {"file": bed.file("dns.key", secret)}}
    spec = {"name": "shop.example.org", "nameServers": [THERE], "key": key, "serverTimeout": "9s"}
    spec |= {} if "network" in more else {"addresses": ["10.77.2.100"]}
    return resource("virtual-name", called, **{**spec, **more})
