"""One message a line, however it was cut on its way; no reader keeps more than its limit."""

import asyncio
import socket
from pathlib import Path
from typing import Any

import pytest

from reconciler import json_lines

MESSAGES: list[dict[str, Any]] = [{"do": "stop", "epoch": 3}, {"text": "zwölf\n€", "none": None}]


def test_the_bytes_are_those_of_every_release() -> None:
    """Agents, runners and mirrors of older releases read them."""
    assert json_lines.encode(MESSAGES[0]) == b'{"do": "stop", "epoch": 3}\n'
    assert json_lines.encode(MESSAGES[1]) == b'{"text": "zw\\u00f6lf\\n\\u20ac", "none": null}\n'


@pytest.mark.parametrize("size", [1, 7, 1000])
def test_messages_come_whole_however_they_were_cut(size: int) -> None:
    sent = b"".join(map(json_lines.encode, MESSAGES))
    buffer = json_lines.LineBuffer(100)
    pieces = [sent[at : at + size] for at in range(0, len(sent), size)]
    lines = [line for piece in pieces for line in buffer.feed(piece)]
    assert [json_lines.decode(line) for line in lines] == MESSAGES


def test_a_line_has_its_limit_whether_it_ends_or_not() -> None:
    for data in (b"x" * 101, b"x" * 101 + b"\n", b"{}\n" + b"x" * 101):
        with pytest.raises(ValueError, match="longer than 100 bytes"):
            json_lines.LineBuffer(100).feed(data)
    buffer = json_lines.LineBuffer(100)
    assert buffer.feed(b"x" * 100) == []
    assert buffer.feed(b"\n" + b"y" * 100) == [b"x" * 100]


@pytest.mark.parametrize("line", [b"", b"[]", b"7", b"{", b"\xff"])
def test_only_an_object_is_a_message(line: bytes) -> None:
    with pytest.raises(ValueError, match=r"."):
        json_lines.decode(line)


async def test_a_connection_that_ends_within_a_line_said_nothing() -> None:
    reader = asyncio.StreamReader(limit=100)
    reader.feed_data(json_lines.encode(MESSAGES[0]) + b'{"do": "stop"}')
    reader.feed_eof()
    assert await json_lines.receive(reader) == MESSAGES[0]
    with pytest.raises(ConnectionError):
        await json_lines.receive(reader)


async def test_a_stream_refuses_what_is_longer_than_its_limit() -> None:
    reader = asyncio.StreamReader(limit=100)
    reader.feed_data(b'"' + b"x" * 300 + b'"\n')
    with pytest.raises(ValueError, match=r"limit"):
        await json_lines.receive(reader)


def test_a_read_distinguishes_no_data_from_the_end() -> None:
    ours, theirs = socket.socketpair()
    with ours, theirs:
        ours.setblocking(False)
        buffer = json_lines.LineBuffer(100)
        assert buffer.read(ours) == []
        json_lines.try_send(theirs, {"a": 1})
        assert buffer.read(ours) == [b'{"a": 1}']
        theirs.sendall(b"x" * 101)
        assert buffer.read(ours) is None
        theirs.close()
        assert json_lines.LineBuffer(100).read(ours) is None


async def test_a_stream_below_a_long_path_raises_the_callers_error(tmp_path: Path) -> None:
    path = tmp_path / ("d" * 120) / "control.sock"
    path.parent.mkdir()
    with socket.socket(socket.AF_UNIX) as listener, json_lines.short_path(path) as alias:
        listener.bind(alias)
        listener.listen()
        reader, writer = await asyncio.open_unix_connection(alias)
        stream = json_lines.Stream(reader, writer, LookupError)
        with listener.accept()[0] as accepted:
            json_lines.try_send(accepted, MESSAGES[0])
    assert await stream.receive() == MESSAGES[0]
    with pytest.raises(LookupError):
        await stream.receive()
    with pytest.raises(LookupError):
        await stream.send(MESSAGES[0])
    writer.close()
