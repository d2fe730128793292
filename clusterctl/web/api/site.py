"""Holds the state that all requests to one HTTP process share."""

import asyncio
from collections import Counter

from clusterctl.access.limits import RateLimit
from clusterctl.access.login import Passwords
from clusterctl.access.sessions import Sessions
from clusterctl.access.vault import Vault
from clusterctl.client.connection import Connection
from clusterctl.web.api.live import Live
from specs.loading.load import TypeCatalogue


class Site:
    """The state that the API and the console share on one server."""

    def __init__(self, connection: Connection, types: TypeCatalogue, server: str) -> None:
        self.connection, self.types, self.server = connection, types, server
        self.vault = Vault(connection)
        self.sessions, self.passwords = Sessions(self.vault), Passwords(self.vault)
        self.confirmations = Passwords(self.vault)
        self.live = Live(connection, types, self.vault.note_silence)
        self.requests = RateLimit(connection.clock, 2000, 0.005)
        self.changes = RateLimit(connection.clock, 200, 2.0)
        self.refusals = RateLimit(connection.clock, 30, 10.0)
        self.provider_calls = RateLimit(connection.clock, 30, 1.0)
        self.open_requests = Counter[str]()
        self.forecasting = asyncio.Semaphore(2)
