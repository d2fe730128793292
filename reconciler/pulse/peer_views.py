"""Encodes the state of the peers for the `view` message, which `adapters.peers.view` parses."""

import json
from functools import lru_cache
from typing import Any

from reconciler.pulse.judge import Judge


def peer_view(judge: Judge, name: str, now: float) -> dict[str, Any]:
    """Return the fields that describe one peer in a `view` message."""
    peer, view = judge.peers[name], _without_reports(judge, name, now)
    view["sees_silent"], view["sees_suspect"] = (
        sorted(peer.silent_there),
        sorted(peer.suspect_there),
    )
    return view


def _without_reports(judge: Judge, name: str, now: float) -> dict[str, Any]:
    peer = judge.peers[name]
    return {
        "paths": {
            path: {"heard_at": at, "missed": judge.missed(name, path, now)}
            for path, at in peer.heard.items()
        },
        "heard_at": peer.heard_at,
        "suspect": peer.suspect,
        "silent": peer.silent,
        "boot_id": peer.boot_id,
        "store": peer.store,
        "agent_alive": peer.agent_alive,
        "generation": peer.generation,
        "pair": peer.pair,
    }


class ManyPeers:
    """Encodes the peers' states compactly, for a cluster with `heartbeatNeighbours`.

    The size grows linearly with the number of servers. The servers that a peer reports as silent
    are a bit mask over `servers`. All unwatched peers are encoded in one JSON text, `unwatched`,
    which is encoded and parsed again only when it changes.
    """

    def __init__(self) -> None:
        self._basis: object = None
        self._unwatched = ""

    def view(self, judge: Judge, near: frozenset[str], now: float) -> dict[str, Any]:
        """Return the fields that describe all peers in the `view` message to the agent."""
        servers = (judge.settings.server, *judge.peers)

        def one(name: str) -> dict[str, Any]:
            mask = _mask(judge.peers[name].silent_there, servers)
            more = {"sees_silent": (), "silent_mask": mask, "distant": name not in near}
            return _without_reports(judge, name, now) | more

        unwatched = [name for name, peer in judge.peers.items() if not peer.watched]
        if (basis := (judge, judge.judgements, servers, unwatched)) != self._basis:
            self._basis, self._unwatched = basis, json.dumps({n: one(n) for n in unwatched})
        peers = {name: one(name) for name, peer in judge.peers.items() if peer.watched}
        return {"servers": servers, "peers": peers, "unwatched": self._unwatched}


@lru_cache(maxsize=64)
def _mask(names: frozenset[str], servers: tuple[str, ...]) -> int:
    return sum(1 << number for number, name in enumerate(servers) if name in names)
