"""Keeps the files of a pair's server (`ports.pair.PairFiles`). Commands use them too."""

import asyncio
from pathlib import Path
from typing import TypeVar

from pydantic import ValidationError

from reconciler.decide.pair.files import Fork, Holder, Memory, Orders, Report, Request, Tickets
from reconciler.decide.records import Record
from reconciler.files import replace_file, sync_directory

_R = TypeVar("_R", bound=Record)


class LinuxPairFiles:
    """The files in `pair/` below the state directory and the run directory."""

    def __init__(self, state_directory: Path, run_directory: Path) -> None:
        self.holder_path = state_directory / "pair" / "holder.json"
        self._fork = state_directory / "pair" / "fork.json"
        self._tickets = state_directory / "pair" / "tickets.json"
        self._run = run_directory / "pair"

    def memory(self) -> Memory | None:
        return _read(self._run / "memory.json", Memory)

    def save_memory(self, memory: Memory | None) -> None:
        _write(self._run / "memory.json", memory)

    def orders(self) -> Orders | None:
        return _read(self._run / "orders.json", Orders)

    def save_orders(self, orders: Orders | None) -> None:
        _write(self._run / "orders.json", orders)

    def holder(self) -> Holder | None:
        return _read(self.holder_path, Holder, Holder(id="", member=""))

    async def save_holder(self, holder: Holder | None) -> None:
        await asyncio.to_thread(_write, self.holder_path, holder, durable=True)

    def fork(self) -> Fork | None:
        damaged = Fork(member="", peer="", evidence=f"{self._fork} is damaged")
        return _read(self._fork, Fork, damaged)

    async def save_fork(self, fork: Fork | None) -> None:
        await asyncio.to_thread(_write, self._fork, fork, durable=True)

    def tickets(self) -> Tickets | None:
        return _read(self._tickets, Tickets)

    async def save_tickets(self, tickets: Tickets) -> None:
        await asyncio.to_thread(_write, self._tickets, tickets, durable=True)

    def request(self) -> Request | None:
        return _read(self._run / "request.json", Request)

    def save_request(self, request: Request | None) -> None:
        _write(self._run / "request.json", request)

    def report(self) -> Report | None:
        return _read(self._run / "report.json", Report)

    def publish(self, report: Report | None) -> None:
        _write(self._run / "report.json", report)


def _read(path: Path, model: type[_R], damaged: _R | None = None) -> _R | None:
    """Return a file's record, or None without the file. Raises `OSError` if that is unknown."""
    try:
        return model.from_bytes(path.read_bytes())
    except (FileNotFoundError, NotADirectoryError):
        return None
    except ValidationError:
        return damaged


def _write(path: Path, record: Record | None, *, durable: bool = False) -> None:
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    if record is not None:
        replace_file(path, record.to_bytes(), durable=durable)
    else:
        path.unlink(missing_ok=True)
    if durable:  # a removal, and a new folder, must survive a power loss too
        sync_directory(path.parent)
        sync_directory(path.parent.parent)
