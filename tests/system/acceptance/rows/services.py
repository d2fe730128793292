"""Rows without a disk of their own. Only the cluster keeps a second instance from running."""

import sys

from tests.system.acceptance.rows.row import EXISTING, Row, reconfigure, write_file

_NUMBERS = f"{EXISTING[0]} {EXISTING[-1]}"


def ledger_command(name: str, port: int) -> str:
    return f"{sys.executable} -S /srv/ledger.py {name} {port} /srv/{name}/numbers"


def ledger_process(name: str) -> str:
    return rf"\S+ -S /srv/ledger\.py {name} "


def existing_numbers(name: str) -> str:
    return f"mkdir /srv/{name}; seq -f '\"%g\"' {_NUMBERS} >/srv/{name}/numbers\n"


def backend(name: str, port: int) -> tuple[str, str]:
    """Return a `before` that starts a service outside the cluster."""
    start = f"setsid -f {ledger_command(name, port)} >/dev/null 2>&1"
    return "client", existing_numbers(name) + start


def _unit(name: str, text: str) -> str:
    return write_file(f"/etc/systemd/system/{name}.service", text)


def _switch_over(unit: str) -> tuple[str, str]:
    return f"systemctl stop {unit}", f"systemctl start {unit}"


WEB = Row(
    name="web",
    host=121,
    port=80,
    process="nginx: worker",
    recipe=("web",),
    install=write_file(
        "/etc/nginx/sites-available/default",
        "server { listen 80; root /srv/web; dav_methods PUT; autoindex on; access_log off; }",
    ),
    before=("n1", f"install -d -o www-data /srv/web; cd /srv/web; touch $(seq {_NUMBERS})"),
    upgrade=reconfigure("nginx-common nginx"),
    by_hand=_switch_over("nginx"),
)

_HAPROXY_SETTINGS = """
defaults
    mode http
    timeout connect 5s
    timeout client 20s
    timeout server 20s
frontend web
    bind 10.77.2.122:8122
    default_backend servers
backend servers
    server s1 10.77.2.200:8122
"""
HAPROXY = Row(
    name="haproxy",
    host=122,
    port=8122,
    process="/usr/sbin/haproxy -Ws",
    recipe=("haproxy", "--port", "8122"),
    install=write_file("/etc/haproxy/haproxy.cfg", _HAPROXY_SETTINGS),
    before=backend("backend", 8122),
    upgrade=reconfigure("haproxy"),
    by_hand=("systemctl restart haproxy", ""),
)

GROUP = Row(
    name="group",
    host=123,
    port=8123,
    process=ledger_process("group"),
    recipe=("group", "--service", "ledger"),
    install=_unit(
        "ledger", f"[Service]\nExecStart={ledger_command('group', 8123)}\nRestart=on-failure"
    ),
    before=("n1", existing_numbers("group")),
    upgrade="systemctl daemon-reload; deb-systemd-invoke try-restart ledger.service",
    by_hand=_switch_over("ledger"),
)

PROGRAM = Row(
    name="program",
    host=124,
    port=8124,
    process=ledger_process("program"),
    recipe=("program", "--command", ledger_command("program", 8124), "--port", "8124"),
    before=("n1", existing_numbers("program")),
    by_hand=("fuser --kill -TERM 8124/tcp", ""),
)

_DAEMON = "start-stop-daemon --oknodo --pidfile /run/ledger.pid"
_START = f"{_DAEMON} --start --background --make-pidfile --startas /usr/bin/env -- "
_START += ledger_command("script", 8125)
_STOP = f"{_DAEMON} --stop --retry 30 --remove-pidfile"
SCRIPT = Row(
    name="script",
    host=125,
    port=8125,
    process=ledger_process("script"),
    recipe=(
        "script",
        "--start",
        _START,
        "--stop",
        _STOP,
        "--status",
        f"{_DAEMON} --status || exit 3",
    ),
    before=("n1", existing_numbers("script")),
    by_hand=(_STOP, _START),
)

# The shape of Debian's postgresql.service: the member does the work, and stops after the umbrella.
_UMBRELLA_UNIT = """
[Unit]
Wants=umbrella@main.service
[Service]
Type=oneshot
ExecStart=/bin/true
RemainAfterExit=yes
"""
_MEMBER_UNIT = f"""
[Unit]
PartOf=umbrella.service
Before=umbrella.service
[Service]
ExecStart={ledger_command("umbrella", 8126)}
ExecStop=/bin/sleep 5
"""
UMBRELLA = Row(
    name="umbrella",
    host=126,
    port=8126,
    process=ledger_process("umbrella"),
    recipe=("group", "--service", "umbrella"),
    install=_unit("umbrella", _UMBRELLA_UNIT) + _unit("umbrella@", _MEMBER_UNIT),
    before=("n1", existing_numbers("umbrella")),
    upgrade="systemctl daemon-reload; deb-systemd-invoke try-restart umbrella.service",
    by_hand=_switch_over("umbrella@main"),
)

_AGENTS = {
    "Filesystem": {
        "device": "/srv/ocf",
        "directory": "/mnt/ocf",
        "fstype": "none",
        "options": "bind",
    },
    "IPaddr2": {"ip": "10.77.2.127", "cidr_netmask": "24"},
    "anything": {
        "binfile": sys.executable,
        "cmdline_options": "-S /srv/ledger.py ocf 8127 /mnt/ocf/numbers",
        "pidfile": "/run/ocf-ledger.pid",
    },
}
_OCF_GROUP = """
apiVersion: clusterctl/v1
kind: Group
metadata: {name: ocf}
spec: {servers: [n1, n2]}
"""


def _ocf_resource(agent: str) -> str:
    return f"""---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: ocf-{agent.lower()}}}
spec: {{group: ocf, type: ocf, agent: "heartbeat:{agent}", parameters: {_AGENTS[agent]}}}
"""


def _call_agent(agent: str, action: str) -> str:
    parameters = " ".join(f"OCF_RESKEY_{key}='{value}'" for key, value in _AGENTS[agent].items())
    return (
        f"OCF_ROOT=/usr/lib/ocf OCF_RESOURCE_INSTANCE=manual {parameters} "
        f"/usr/lib/ocf/resource.d/heartbeat/{agent} {action}\n"
    )


OCF = Row(
    name="ocf",
    host=127,
    port=8127,
    process=ledger_process("ocf"),
    more_specs=_OCF_GROUP + "".join(map(_ocf_resource, _AGENTS)),
    # `anything` uses `su -`, and the .bashrc that the server inherits from this machine may block.
    install="mkdir -p /mnt/ocf; usermod --shell /bin/sh root",
    before=("n1", existing_numbers("ocf")),
    upgrade=reconfigure("resource-agents"),
    by_hand=(
        "".join(_call_agent(agent, "stop") for agent in reversed(_AGENTS)),
        "".join(_call_agent(agent, "start") for agent in _AGENTS),
    ),
)

SERVICES = (WEB, HAPROXY, GROUP, PROGRAM, SCRIPT, UMBRELLA, OCF)
