"""Rows that run on every server, and need no database."""

from tests.system.acceptance.rows.row import Row, holds_address, reconfigure, write_file
from tests.system.acceptance.rows.services import backend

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

INSTANCES = (PROXIES,)
