"""Parses the `view` messages of the heartbeat daemon. `pulse_peers` uses this."""

import json
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from reconciler.decide.hearing import PathView, PeersView, PeerView


@dataclass(frozen=True, slots=True)
class PulseStatus:
    """The state of the heartbeat daemon itself, for status and events.

    `pauses` counts the daemon's stalls since it was configured. A stall is a tick that was late by
    more than one interval. While `paused` is set, the daemon suspects no other server.
    `watchdog_least_s` is the watchdog's timeout if the device accepts no shorter timeout.
    """

    pid: int | None = None
    realtime: bool = False
    locked: bool = False
    warnings: tuple[str, ...] = ()
    paused: bool = False
    pauses: int = 0
    dead_man_fired: int = 0
    dead_man_outcomes: tuple[tuple[str, str], ...] = ()
    armed: int = 0
    proof_age: float | None = None
    isolated_for: float | None = None
    watchdog_s: float = 0.0
    watchdog_error: str = ""
    watchdog_least_s: float = 0.0


def parse_view(message: dict[str, Any], *, pulse_alive: bool = False) -> PeersView:
    """Return the heartbeat state of the other servers from a `view` message."""
    contact = message.get("contact", {})
    servers = tuple(message.get("servers", ()))
    peers = {name: _parse_peer(name, raw, servers) for name, raw in message["peers"].items()}
    if servers:
        peers |= _parse_unwatched(message["unwatched"], servers)
    return PeersView(
        taken_at=message["taken_at"],
        peers=peers,
        pulse_alive=pulse_alive,
        late_ms=message.get("late_ms", 0.0),
        dead_man_s=message.get("deadline", 0.0),
        proven_at=message["dead_man"].get("proven_at"),
        watchdog_s=message.get("watchdog", {}).get("timeout", 0.0),
        holds=message["dead_man"].get("hold", False),
        condemned=message["dead_man"].get("condemned", False),
        stretch=message["dead_man"].get("stretch", ""),
        stretched_until=message["dead_man"].get("stretched_until", 0.0),
        asks=contact.get("asks", False),
        frozen=frozenset(contact.get("frozen", ())),
        thawed_at=contact.get("thawed", {}),
        self_fencing=message["dead_man"].get("self_fencing"),
        unheard_since=message.get("unheard_since", {}),
        carries_pair=message.get("carries_pair", False),
        mailbox_read_at=message.get("mailbox_read_at"),
        mailbox_due_at=message.get("mailbox_due_at"),
    )


@lru_cache(maxsize=1)
def _parse_unwatched(text: str, servers: tuple[str, ...]) -> dict[str, PeerView]:
    return {name: _parse_peer(name, raw, servers) for name, raw in json.loads(text).items()}


@lru_cache(maxsize=64)
def _named(mask: int, servers: tuple[str, ...]) -> frozenset[str]:
    return frozenset(name for number, name in enumerate(servers) if mask >> number & 1)


def _parse_peer(name: str, raw: dict[str, Any], servers: tuple[str, ...]) -> PeerView:
    return PeerView(
        server=name,
        paths={p: PathView(v["heard_at"], v["missed"]) for p, v in raw["paths"].items()},
        heard_at=raw["heard_at"],
        suspect=raw["suspect"],
        silent=raw["silent"],
        boot_id=raw["boot_id"],
        sees_silent=_named(raw["silent_mask"], servers)
        if servers
        else frozenset(raw["sees_silent"]),
        store=raw["store"],
        agent_alive=raw["agent_alive"],
        distant=raw.get("distant", False),
        generation=raw.get("generation", 0),
        pair=raw.get("pair", ""),
    )


def parse_status(message: dict[str, Any], known: PulseStatus) -> PulseStatus:
    """Return the state of the heartbeat daemon itself from a `view` message.

    Fields that only a `hello` message provides are copied from `known`.
    """
    dead_man = message["dead_man"]
    return PulseStatus(
        pid=known.pid,
        realtime=known.realtime,
        locked=known.locked,
        watchdog_least_s=known.watchdog_least_s,
        warnings=tuple(message["warnings"]),
        paused=message.get("paused", False),
        pauses=message.get("pauses", 0),
        dead_man_fired=dead_man["fired"],
        dead_man_outcomes=tuple((o["entry"], o["error"]) for o in dead_man["outcomes"]),
        armed=dead_man["armed"],
        proof_age=dead_man["proof_age"],
        isolated_for=dead_man["isolated_for"],
        watchdog_s=message.get("watchdog", {}).get("timeout", 0.0),
        watchdog_error=message.get("watchdog", {}).get("error", ""),
    )


def is_heard_again(before: PeersView, now: PeersView, misses: int) -> bool:
    """Return whether a server's heartbeats have resumed on a path on which it was silent.

    Silent means that `misses` heartbeats or more were missed.
    """
    for name, peer in now.peers.items():
        known = before.peers.get(name)
        for path, seen in peer.paths.items():
            was = known.paths.get(path) if known else None
            if seen.missed < misses and (was is None or was.missed >= misses):
                return True
    return False


def waking_parts(view: PeersView, status: PulseStatus) -> object:
    """Return the parts of a view whose change should wake the agent.

    That is everything except timestamps and miss counts.
    """
    peers = [
        (
            (p.server, p.suspect, p.silent, p.boot_id, p.sees_silent, p.store, p.agent_alive),
            (p.generation, p.pair),
            [(name, path.missed >= 2) for name, path in sorted(p.paths.items())],
        )
        for p in view.peers.values()
    ]
    stretched = (view.stretch, view.stretched_until)
    kept = (view.holds, view.self_fencing, view.condemned, view.asks, view.frozen)
    known = (view.dead_man_s, view.watchdog_s, kept, status.watchdog_error, stretched)
    return peers, status.pauses, status.paused, status.dead_man_fired, known
