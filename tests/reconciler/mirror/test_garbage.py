"""An engine that runs for years does not accumulate its ended connections."""

import gc
import socket
import time
import weakref
from pathlib import Path

from reconciler.mirror.engine import COLLECT_EVERY_S, Engine
from reconciler.mirror.listening import IncomingPeer
from reconciler.mirror.settings import Settings


def test_an_ended_connection_is_freed_without_further_allocations(tmp_path: Path) -> None:
    (tmp_path / "key").write_text("the key of the mirror\n")
    settings = Settings(
        resource="md",
        server="n1",
        peer="n2",
        data=str(tmp_path / "data"),
        metadata=str(tmp_path / "metadata"),
        size=1 << 20,
        directory=str(tmp_path),
        boot="boot",
        port=7788,
        listen=(),
        peers=("127.0.0.1",),
        key_file=str(tmp_path / "key"),
    )
    engine = Engine(settings)
    gc.disable()  # in an engine, the allocation threshold is reached after thousands of connections
    try:
        with (
            socket.create_server(("127.0.0.1", 0)) as server,
            socket.create_connection(server.getsockname()),
        ):
            peer = IncomingPeer(engine.listening, server.accept()[0])
            peer.channel.close()
        ended = weakref.ref(peer)
        del peer
        engine._tick(time.monotonic() + COLLECT_EVERY_S)
        assert ended() is None
    finally:
        gc.enable()
        engine._close()
