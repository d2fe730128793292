"""Rows without a database that run on every server, and a disk without a file system."""

from tests.system.acceptance.programs import ledger
from tests.system.acceptance.rows.row import EXISTING, Row, holds_address, reconfigure, write_file
from tests.system.acceptance.rows.services import (
    backend,
    existing_numbers,
    ledger_command,
    ledger_process,
)

_HAPROXY_SETTINGS = """
defaults
    mode http
    timeout connect 5s
    timeout client 20s
    timeout server 20s
frontend web
    bind :8151
    default_backend servers
backend servers
    server s1 10.77.2.200:8151
"""
PROXIES = Row(
    name="proxies",
    host=151,
    port=8151,
    process="/usr/sbin/haproxy -Ws",
    is_primary=holds_address(151),
    on_all_servers=True,
    recipe=("haproxy", "--port", "8151", "--runs", "everywhere"),
    install=write_file("/etc/haproxy/haproxy.cfg", _HAPROXY_SETTINGS),
    before=backend("site", 8151),
    upgrade=reconfigure("haproxy"),
    by_hand=("systemctl restart haproxy", "systemctl stop haproxy"),
)

_ROLE = "/run/stateful.role"
_STATEFUL_SPECS = f"""
apiVersion: clusterctl/v1
kind: Group
metadata: {{name: stateful}}
spec: {{}}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: stateful-role}}
spec:
  group: stateful
  type: ocf
  agent: pacemaker:Stateful
  runs: primary-replica
  parameters: {{state: {_ROLE}}}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: stateful-server}}
spec:
  group: stateful
  type: application
  runs: everywhere
  command: {[*ledger_command("stateful", 8152).split(), _ROLE]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: stateful-address}}
spec: {{group: stateful, type: floating-ip, address: 10.77.2.152/24}}
"""
STATEFUL = Row(
    name="stateful",
    host=152,
    port=8152,
    process=ledger_process("stateful"),
    is_primary=lambda process: ledger.is_promoted(process / f"root{_ROLE}"),
    on_all_servers=True,
    more_specs=_STATEFUL_SPECS,
    before=("n1", existing_numbers("stateful")),
    by_hand=(f"echo Unpromoted >{_ROLE}", f"echo Promoted >{_ROLE}"),
)

# Not LVM, because a lab's kernel may lack the device mapper. tests/system/guests covers that.
_RAW_MIB = 16
_IMAGE = "/var/lib/clusterctl/raw.img"
_RAW_SPECS = f"""
apiVersion: clusterctl/v1
kind: Group
metadata: {{name: raw}}
spec: {{servers: [n1, n2]}}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: raw-address}}
spec: {{group: raw, type: floating-ip, address: 10.77.2.153/24}}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: raw-disk}}
spec:
  group: raw
  type: mirror-disk
  file: {_IMAGE}
  size: {_RAW_MIB}MiB
  fileSystem: none
  port: 7853
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: raw-server}}
spec:
  group: raw
  type: application
  command: {[*ledger_command("raw", 8153).split()[:-1], "/run/clusterctl-devices/raw-disk"]}
"""
RAW = Row(
    name="raw",
    host=153,
    port=8153,
    process=ledger_process("raw"),
    mirror_mib=_RAW_MIB,
    more_specs=_RAW_SPECS,
    # On the second server, so that the first copy must go against the group's preference.
    before=(
        "n2",
        f"""
        seq -f '"%g"' {EXISTING[0]} {EXISTING[-1]} >{_IMAGE}
        truncate --size {_RAW_MIB}M {_IMAGE}
        """,
    ),
    by_hand=("fuser --kill -TERM 8153/tcp", ""),
)

INSTANCES = (PROXIES, STATEFUL, RAW)
