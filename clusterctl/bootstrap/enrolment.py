"""Runs the enrolment service, which lets servers with a token into the cluster.

A supervisor runs `python -m clusterctl.bootstrap.enrolment` on each server. The service keeps the
server's keys and certificates up to date (see `upkeep`). It accepts requests only while the server
holds the CA key.

Each request and each response is one JSON line over TLS, and `admission` decides whether to grant
the request. A joining server does not know the CA yet. It therefore sends `{"ask": "ca"}` without
verifying the service, and compares the returned CA with the fingerprint in its token.
"""

import argparse
import asyncio
import logging
import signal
import ssl
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

from clusterctl.bootstrap import certificates, upkeep
from clusterctl.bootstrap.admission import Enrolment
from clusterctl.bootstrap.etcd_member import LOOPBACK, client_url
from clusterctl.bootstrap.first_server import open_admin, open_store
from clusterctl.bootstrap.pair_history import HolderBackup
from clusterctl.bootstrap.pairing import PairSetup
from clusterctl.bootstrap.store_lead import StoreLead
from clusterctl.host.facts import read_facts
from clusterctl.host.layout import ENROLMENT_PORT, BootstrapError, Layout
from reconciler import json_lines
from reconciler.adapters.etcd.admin import EtcdAdmin
from reconciler.config import load_config
from reconciler.decide.keys import Keys
from reconciler.ports.store import StoreError

LINE_LIMIT = 64 * 1024
REQUEST_TIMEOUT_S = 30.0
CONNECTION_LIMIT = 16
FILES_LOOK_S = 2.0

log = logging.getLogger("enrolment")


class Service:
    """Serves an `Enrolment` on sockets, with limits on connections, line length and time."""

    def __init__(self, enrolment: Enrolment) -> None:
        self._enrolment = enrolment
        self._slots = asyncio.Semaphore(CONNECTION_LIMIT)
        self._open = 0
        self._closed = asyncio.Event()

    @property
    def is_busy(self) -> bool:
        return self._open > 0

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Read a single request from the connection, and send the response."""
        self._open += 1
        try:
            if not self._slots.locked() and not self._closed.is_set():
                async with self._slots, asyncio.timeout(REQUEST_TIMEOUT_S):
                    await _first_of(self._one(reader, writer), self._closed.wait())
        except (OSError, TimeoutError, ValueError) as error:
            log.info("a connection ended early: %s", error)
        finally:
            self._open -= 1
            writer.close()

    async def close(self) -> None:
        """End all requests, so that none uses the store after it is closed.

        Closing the listener is not enough: a connection in its TLS handshake reaches `serve` later.
        """
        self._closed.set()
        while self.is_busy:  # noqa: ASYNC110 (only until the cancellations are delivered)
            await asyncio.sleep(0.01)

    async def _one(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        subject = (writer.get_extra_info("peercert") or {}).get("subject", ())
        user = dict(pair for part in subject for pair in part).get("commonName", "")
        answer = await self._enrolment.answer(await json_lines.receive(reader), user)
        writer.write(json_lines.encode(answer))
        await writer.drain()


async def run(layout: Layout) -> None:
    """Run the service until SIGTERM. Raises `BootstrapError` if it cannot run on this server."""
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    await _first_of(stop.wait(), upkeep.Upkeep(layout).run(), _serve(layout))


async def _first_of(*works: Coroutine[Any, Any, object]) -> None:
    """Run the tasks concurrently until the first one finishes, and raise its error if it failed."""
    tasks = [asyncio.create_task(work) for work in works]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    for task in done:
        task.result()


async def _serve(layout: Layout) -> None:
    """Listen while this server has a CA key. Restart whenever its key files or the store change."""
    joining = asyncio.Event()  # outlives each start, so that a learner gets its vote without delay
    while True:
        opened = upkeep.file_state(layout)
        held = certificates.held_authorities(layout)
        if held and layout.certificate("admin").exists():
            await _listen(layout, held, opened, joining)
        elif layout.certificate("admin").exists():  # enough to take a pair's spare vote
            changed = _until_files_change(layout, opened, lambda: False)
            await _first_of(_back_up_as_holder(layout), changed)
        else:
            await _until_files_change(layout, opened, lambda: False)


async def _back_up_as_holder(layout: Layout) -> None:
    facts, server = read_facts(layout.cluster_facts), load_config(layout.agent_config).server
    own = open_store(layout, facts.cluster, (client_url(LOOPBACK, facts),))
    try:
        await HolderBackup(own, Keys(facts.cluster), layout, server).run()
    finally:
        await own.close()


async def _listen(
    layout: Layout, held: list[certificates.Authority], opened: list[int], joining: asyncio.Event
) -> None:
    facts = read_facts(layout.cluster_facts)
    config = load_config(layout.agent_config)
    store = open_store(layout, facts.cluster, config.endpoints)
    admin: EtcdAdmin = open_admin(layout, config.endpoints)
    trusted = layout.certificate("ca").read_bytes()
    enrolment = Enrolment(
        held[0], facts, layout.cluster_key.read_bytes, store, admin, trusted=trusted, held=held
    )
    enrolment.joining = joining
    service = Service(enrolment)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.load_cert_chain(layout.certificate("server"), layout.key("server"))
    context.load_verify_locations(cadata=trusted.decode())
    context.verify_mode = ssl.CERT_OPTIONAL
    server = await asyncio.start_server(
        service.serve, port=ENROLMENT_PORT, ssl=context, limit=LINE_LIMIT
    )
    log.info("enrolment service of cluster %s listens on port %d", facts.cluster, ENROLMENT_PORT)
    try:
        await _first_of(
            enrolment.promote_learners(),
            StoreLead(store, Keys(facts.cluster)).run(),
            PairSetup(store, admin, Keys(facts.cluster), facts.peer_port).run(),
            _back_up_as_holder(layout),
            enrolment.replaced.wait(),
            _until_files_change(layout, opened, lambda: service.is_busy),
        )
    finally:
        server.close()
        await service.close()
        await store.close()
        await admin.close()


async def _until_files_change(layout: Layout, opened: list[int], busy: Callable[[], bool]) -> None:
    """Wait until the key files change, then give requests in progress some time to finish."""
    while upkeep.file_state(layout) == opened:  # noqa: ASYNC110 (files give no event)
        await asyncio.sleep(FILES_LOOK_S)
    deadline = asyncio.get_running_loop().time() + REQUEST_TIMEOUT_S
    while busy() and asyncio.get_running_loop().time() < deadline:  # noqa: ASYNC110
        await asyncio.sleep(0.1)


def main() -> int:
    parser = argparse.ArgumentParser(prog="clusterctl-enrolment", description=__doc__)
    parser.add_argument("--root", type=Path, default=Path("/"), help=argparse.SUPPRESS)
    parser.add_argument("--witness-of", default="", metavar="CLUSTER", help="run for a witness")
    arguments = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    try:
        asyncio.run(run(Layout(arguments.root, arguments.witness_of)))
    except (BootstrapError, StoreError, OSError) as error:
        log.error("%s", error)
        return 1
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
