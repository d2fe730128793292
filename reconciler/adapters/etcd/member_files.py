"""Reads the settings of this server's running etcd member. Used by the agent and by bootstrap."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from reconciler.decide.records.member_facts import MemberFacts

CONFIG = "etcd.yaml"
BEFORE_RESTART = "etcd-before-restart.yaml"
"""While a restart is pending, this file beside `CONFIG` holds the running member's configuration.
"""
LOOPBACK = "127.0.0.1"


def addresses_in(urls: str) -> tuple[str, ...]:
    """Return the hosts of comma-separated URLs in their order, without loopback."""
    hosts = (urlsplit(url).hostname for url in urls.split(","))
    return tuple(dict.fromkeys(host for host in hosts if host and host != LOOPBACK))


def member_facts(directory: Path) -> MemberFacts | None:
    """Return the current settings of this server's etcd member.

    Return None if the server has no member, or if its configuration is unreadable.
    """
    if not (directory / CONFIG).exists():
        return None
    is_due = (directory / BEFORE_RESTART).exists()
    try:
        config = json.loads((directory / (BEFORE_RESTART if is_due else CONFIG)).read_text())
        return _facts(config, is_due=is_due)
    except (OSError, ValueError, KeyError, TypeError, AttributeError):
        return None


def _facts(config: Mapping[str, Any], *, is_due: bool) -> MemberFacts:
    clients, peers = config["listen-client-urls"], config["listen-peer-urls"]
    peer_tls = config["peer-transport-security"]
    return MemberFacts(
        heartbeat_ms=config["heartbeat-interval"],
        election_ms=config["election-timeout"],
        addresses=addresses_in(clients),
        peer_addresses=addresses_in(peers),
        ports=tuple(urlsplit(urls.split(",")[0]).port or 0 for urls in (clients, peers)),
        members_only=bool(peer_tls.get("allowed-hostname") or peer_tls.get("allowed-cn")),
        bounds_memory="snapshot-count" in config,
        restart_due=is_due,
    )
