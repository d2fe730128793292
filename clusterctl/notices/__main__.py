"""Runs the process for notifications. Only the agent starts it."""

import asyncio

from clusterctl.notices.service import NoticeService
from clusterctl.sidecar import run_beside_agent

if __name__ == "__main__":
    asyncio.run(run_beside_agent(lambda link, connection: NoticeService(link, connection).run()))
