"""Serves the console on 127.0.0.1 for `clusterctl console`; see `clusterctl.cli.local_console`."""

import asyncio
import json
import os
import socket
import sys
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from clusterctl.access.roles import Role
from clusterctl.client.connection import Connection, open_etcd
from clusterctl.client.settings import Settings, Tls
from clusterctl.web.on_demand import ApiOnDemand
from clusterctl.web.ports import REQUEST_S, listen, serve
from clusterctl.web.unix_peer import is_own_user
from reconciler import json_lines
from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.keys import Keys
from specs.listener import ListenerSpec

USUAL_PORT = 7479
UNUSED_S = 1800.0
LOOK_S = 2.0


class LocalConsole:
    def __init__(self, settings: Settings) -> None:
        self._settings, self._port = settings, 0
        self._api = ApiOnDemand(self._connect, socket.gethostname())

    def _connect(self) -> Connection:
        settings, clock = self._settings, MonotonicClock()
        return Connection(open_etcd(settings, clock), Keys(settings.cluster), settings, clock)

    async def run(self) -> None:
        """Serve until the console is idle, or until the client certificate is deleted.

        The certificate is deleted when a lab is removed, for example.
        """
        await asyncio.start_unix_server(self._answer, sock=socket.socket(fileno=0))
        while self._is_needed():  # noqa: ASYNC110 - nothing announces either
            await asyncio.sleep(LOOK_S)
        os._exit(0)

    def _is_needed(self) -> bool:
        tls = self._settings.tls
        return self._api.unused_s < UNUSED_S and (tls is None or Path(tls.cert).exists())

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError):
            if not is_own_user(writer.get_extra_info("socket")):
                return
            async with asyncio.timeout(REQUEST_S):
                question = await json_lines.receive(reader)
            if "stop" in question:
                writer.write(json_lines.encode({}))
                os._exit(0)
            writer.write(json_lines.encode(await self._link(**question)))

    async def _link(self, who: str, role: str, port: int | None) -> dict[str, Any]:
        site = await self._api.loaded_site()
        if not self._port:
            try:
                listening = _listen(port)
            except OSError as error:
                return {"error": f"port {port} cannot be used: {os.strerror(error.errno or 0)}"}
            self._port = listening.getsockname()[1]
            spec = ListenerSpec(port=self._port, serve=("console",))
            await serve(self._api.app("", spec), listening)
            await self._api.load("", spec)
        if port not in (None, self._port):
            return {"error": f"the console is already running on port {self._port}"}
        return {
            "port": self._port,
            "code": await site.sessions.new_link(who, Role(role), here=True),
        }


def _listen(port: int | None) -> socket.socket:
    if port is None:
        with suppress(OSError):
            return listen("127.0.0.1", USUAL_PORT)
    return listen("127.0.0.1", port or 0)


def main() -> None:
    given = json.loads(sys.argv[1])
    paths = {name: str(Path(path).absolute()) for name, path in (given["tls"] or {}).items()}
    settings = replace(Settings(**given), tls=Tls(**paths) if paths else None)
    os.chdir("/")  # the caller may stand on a disk that has to move
    asyncio.run(LocalConsole(settings).run())


if __name__ == "__main__":
    main()
