"""Runs parsing and simulating in one thread of their own, so that large drafts delay neither the
event loop nor the threads that the live view and the operations need."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar, TypeVarTuple

_Arguments = TypeVarTuple("_Arguments")
_Result = TypeVar("_Result")
_THREAD = ThreadPoolExecutor(1, "configure")


async def in_worker(work: Callable[[*_Arguments], _Result], *arguments: *_Arguments) -> _Result:
    return await asyncio.get_running_loop().run_in_executor(_THREAD, work, *arguments)
