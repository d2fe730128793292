"""Runs parsing and simulation in a dedicated thread.

Large drafts then block neither the event loop nor the threads that live pages and operations need.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar, TypeVarTuple

_Arguments = TypeVarTuple("_Arguments")
_Result = TypeVar("_Result")
_THREAD = ThreadPoolExecutor(1, "configure")


async def in_worker(work: Callable[[*_Arguments], _Result], *arguments: *_Arguments) -> _Result:
    return await asyncio.get_running_loop().run_in_executor(_THREAD, work, *arguments)
