"""Runs a script with the notification as JSON on its standard input."""

import asyncio
import json
import os
import signal
from contextlib import suppress
from typing import BinaryIO

from clusterctl.notices.channels import SendError
from clusterctl.notices.notice import Notice
from clusterctl.text.redact import Redactor
from reconciler import syscalls
from specs.program import DEFAULT_PATH
from specs.script import Script

FLOOD_BYTES = 2**20


class _Output(asyncio.SubprocessProtocol):
    """Collects the last part of a notification script's output."""

    def __init__(self) -> None:
        self.tail, self.size = b"", 0
        self.ended, self.closed = asyncio.Event(), asyncio.Event()

    def pipe_data_received(self, _fd: int, data: bytes) -> None:
        self.tail, self.size = (self.tail + data)[-4096:], self.size + len(data)
        if self.size > FLOOD_BYTES:
            self.ended.set()

    def process_exited(self) -> None:
        self.ended.set()

    def connection_lost(self, _error: Exception | None) -> None:
        self.closed.set()


async def send(channel: Script, notice: Notice) -> str:
    line = json.dumps(notice.to_json()) + "\n"
    with _in_memory(channel.content) as text, _in_memory(line.encode()) as given:
        process, output = await asyncio.get_running_loop().subprocess_exec(
            _Output,
            *channel.interpreter,
            f"/proc/self/fd/{text.fileno()}",
            stdin=given,
            stderr=asyncio.subprocess.STDOUT,
            pass_fds=(text.fileno(),),
            cwd="/",
            env={
                "PATH": DEFAULT_PATH,
                "LANG": "C.UTF-8",
                "NOTICE_TITLE": notice.title,
                "NOTICE_SEVERITY": notice.worst.severity.value,
            },
            start_new_session=True,
        )
    try:
        await output.ended.wait()
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.get_pid(), signal.SIGKILL)
        with suppress(TimeoutError):
            await asyncio.wait_for(output.closed.wait(), 1.0)  # noqa: TID251 (cleanup)
        process.close()
    if output.size > FLOOD_BYTES:
        raise SendError("the script wrote more than 1 MiB")
    if (code := process.get_returncode()) != 0:
        said = Redactor().clean(output.tail.decode(errors="replace").strip(), "")[-200:]
        raise SendError(f"the script exited with code {code}: {said or 'no output'}")
    return "the script exited with code 0"


def _in_memory(data: bytes) -> BinaryIO:
    """Return an in-memory file with the data. No disk is used, because the disk may be full."""
    file = os.fdopen(syscalls.memfd_create("notice"), "w+b")
    file.write(data)
    file.seek(0)
    return file
