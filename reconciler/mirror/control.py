"""The engine's control socket: one JSON object a line, in both directions.

Each request has a field `do`, and gets one line as its response, in order, with a field `ok`. A
client that sends `{"do": "attend"}` is treated as the agent from then on. It receives questions,
and a line at each change:

    {"ask": "alone" | "both", "number": N, "generation": ID, "epoch": E}
    {"changed": {...status...}}

It answers a question with `{"do": "answer", "number": N, "refusal": null | "why not"}`. A question
stays open until it is answered: the next agent that attends gets it again. A client that attends
with `"only": "changes"` gets no questions.
"""

import os
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from reconciler import json_lines
from reconciler.mirror.polling import Poll

_LIMIT = 1 << 20
Answer = Callable[[dict[str, Any]], None]
Do = Callable[[dict[str, Any], Answer], None]


class Client:
    """One connection to the control socket: lines of JSON in both directions."""

    def __init__(self, connection: socket.socket) -> None:
        self.socket = connection
        self.lines = json_lines.LineBuffer(_LIMIT)
        self.watches = self.attends = False

    def tell(self, line: dict[str, Any]) -> None:
        """Send one JSON line to the client. The line is dropped if the client is not reading."""
        json_lines.try_send(self.socket, line)


class Control:
    """The engine's listening control socket.

    For each request, the callback `do` receives the request and a function that sends the answer.
    """

    def __init__(self, path: str, poll: Poll, do: Do) -> None:
        self._path, self._poll, self._do = path, poll, do
        self.clients: dict[int, Client] = {}
        self._question: dict[str, Any] | None = None
        with suppress(FileNotFoundError):
            os.unlink(path)
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        with json_lines.short_path(path) as alias:
            self._listener.bind(alias)
        os.chmod(path, 0o600)
        self._listener.listen(16)
        self._listener.setblocking(False)
        self.fd = self._listener.fileno()
        poll.register(self.fd, self._accept)

    def _accept(self, _: int) -> None:
        with suppress(OSError):
            connection, _ = self._listener.accept()
            connection.setblocking(False)
            fd = connection.fileno()
            self.clients[fd] = Client(connection)
            self._poll.register(fd, lambda _: self._readable(fd))

    def _readable(self, fd: int) -> None:
        client = self.clients[fd]
        lines = client.lines.read(client.socket)
        if lines is None:
            self._poll.unregister(fd)
            client.socket.close()
            del self.clients[fd]
            return
        for line in lines:
            self._line(client, line)

    def _line(self, client: Client, line: bytes) -> None:
        try:
            request = json_lines.decode(line)
        except ValueError as error:
            client.tell({"ok": False, "error": f"not a request: {error}"})
            return
        if request.get("do") == "attend":
            client.watches, client.attends = True, request.get("only") != "changes"
            client.tell({"ok": True})
            if self._question is not None and client.attends:
                client.tell(self._question)
            return
        question = self._question
        if request.get("do") == "answer" and question is not None:
            self._question = None if request.get("number") == question["number"] else question
        try:
            self._do(request, client.tell)
        except (KeyError, TypeError, ValueError) as error:
            client.tell({"ok": False, "error": f"{type(error).__name__}: {error}"})

    def ask(self, question: dict[str, Any]) -> None:
        """Send a question to the agent, replacing any earlier question that is still unanswered."""
        self._question = question
        for client in self.clients.values():
            if client.attends:
                client.tell(question)

    def withdraw(self) -> None:
        """Withdraw the question that the agent has not answered yet."""
        self._question = None

    def changed(self, status: dict[str, Any]) -> None:
        for client in self.clients.values():
            if client.watches:
                client.tell({"changed": status})

    def close(self) -> None:
        for client in self.clients.values():
            client.socket.close()
        self._listener.close()
        with suppress(FileNotFoundError):
            os.unlink(self._path)
