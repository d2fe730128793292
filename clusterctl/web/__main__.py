"""Runs the HTTP process. Only the agent starts it."""

import asyncio

from clusterctl.sidecar import run_beside_agent
from clusterctl.web.server import WebService

if __name__ == "__main__":
    asyncio.run(run_beside_agent(lambda link, connection: WebService(link, connection).run()))
