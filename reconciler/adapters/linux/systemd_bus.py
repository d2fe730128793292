"""One connection to this server's systemd, over the system's D-Bus.

`units.py` uses it. The connection is made when it is first needed, and again after it was lost:
D-Bus, systemd and the agent may each be restarted at any time.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from dbus_fast import BusType, DBusError, Message, MessageType
from dbus_fast.aio import MessageBus

from reconciler.patience import awake_timeout
from reconciler.ports.host import HostError

SYSTEMD = "org.freedesktop.systemd1"
MANAGER = "/org/freedesktop/systemd1"
PROPERTIES = "org.freedesktop.DBus.Properties"
_DAEMON = "org.freedesktop.DBus"

ANSWER_TIMEOUT_S = 15.0
"""Timeout for one call. It is generous, so that on a busy server the start timeout decides."""
CONNECT_TIMEOUT_S = 3.0
_STEPS_TO_NOTICE = 3
"""Event loop iterations needed to notice a closed connection before writing to it."""

_CONNECTION_ERRORS = (OSError, EOFError, ValueError, DBusError)
_RULES = (
    # systemd was restarted, so subscribe to its signals again.
    f"type='signal',sender='{_DAEMON}',member='NameOwnerChanged',arg0='{SYSTEMD}'",
    f"type='signal',sender='{SYSTEMD}',path='{MANAGER}',member='Reloading'",
)


class Unreachable(HostError):
    """Raised when systemd does not respond over D-Bus.

    It may still have carried out the request.
    """


class Refused(HostError):
    """Raised when systemd refuses a request. `name` is the name of its error."""

    def __init__(self, name: str, message: str) -> None:
        super().__init__(message)
        self.name = name


class SystemdBus:
    """A connection to systemd over D-Bus.

    `address` is the D-Bus address, such as "unix:path=/run/dbus/system_bus_socket". The callback
    `heard` gets the path, member and content of each signal. The callback `missed` is called when
    signals may have been lost.
    """

    def __init__(
        self, address: str, heard: Callable[[str, str, list[Any]], None], missed: Callable[[], None]
    ) -> None:
        self._address, self._heard, self._missed = address, heard, missed
        self._bus: MessageBus | None = None
        self._rules: set[str] = set()
        self._connecting = asyncio.Lock()
        self.connection = 0
        """The number of the current connection. systemd drops a connection's state when it closes.
        """
        self._tasks: set[asyncio.Task[None]] = set()

    async def call(
        self,
        member: str,
        signature: str = "",
        *body: Any,
        path: str = MANAGER,
        interface: str = f"{SYSTEMD}.Manager",
        timeout_s: float = ANSWER_TIMEOUT_S,
        check: Callable[[], None] | None = None,
    ) -> list[Any]:
        """Call a method of systemd, and return the content of its response.

        Raises `Unreachable` if systemd does not respond, and `Refused` if it refuses. `check` is
        called right before the request is written, with no `await` in between.
        """
        request = Message(
            destination=SYSTEMD,
            path=path,
            interface=interface,
            member=member,
            signature=signature,
            body=list(body),
        )
        try:
            async with asyncio.timeout(timeout_s):
                for _ in range(_STEPS_TO_NOTICE):
                    await asyncio.sleep(0)
                bus = await self._connected()
                if check is not None:
                    check()
                return await _ask(bus, request)
        except TimeoutError:
            raise Unreachable(f"systemd did not answer within {timeout_s:g} s ({member})") from None

    async def get(self, path: str, interface: str) -> dict[str, Any]:
        """Return a systemd object's D-Bus properties. `interface` is short, such as "Unit"."""
        full = f"{SYSTEMD}.{interface}"
        (found,) = await self.call("GetAll", "s", full, path=path, interface=PROPERTIES)
        return {name: value.value for name, value in found.items()}

    async def listen(self, *rules: str) -> None:
        """Subscribe to the signals that match these rules, also after a reconnect."""
        new = [rule for rule in rules if rule not in self._rules]
        if new or self._bus is None or not self._bus.connected:
            try:
                async with awake_timeout(ANSWER_TIMEOUT_S):
                    bus = await self._connected()
                    for rule in new:
                        await _ask(bus, _daemon("AddMatch", rule))
                        self._rules.add(rule)
            except TimeoutError:
                raise Unreachable("D-Bus did not answer in time") from None

    def close(self) -> None:
        """Close the connection. systemd continues the jobs that were requested."""
        bus, self._bus = self._bus, None
        for task in self._tasks:
            task.cancel()
        if bus is not None:
            bus.disconnect()

    async def _connected(self) -> MessageBus:
        """Return the connection. If it already exists, this does not yield to other tasks."""
        if self._bus is not None and self._bus.connected:
            return self._bus
        async with self._connecting:
            if self._bus is None or not self._bus.connected:
                self._bus = await self._connect()
            return self._bus

    async def _connect(self) -> MessageBus:
        bus: MessageBus | None = None
        try:
            async with awake_timeout(CONNECT_TIMEOUT_S):
                bus = MessageBus(bus_address=self._address, bus_type=BusType.SYSTEM)
                await bus.connect()
                bus.add_message_handler(self._take_in)
                for rule in (*_RULES, *sorted(self._rules)):
                    await _ask(bus, _daemon("AddMatch", rule))
                await _ask(bus, _manager("Subscribe"))
        except BaseException as error:
            if bus is not None:
                with suppress(*_CONNECTION_ERRORS):
                    bus.disconnect()
            if isinstance(error, TimeoutError):
                raise Unreachable("D-Bus did not answer in time") from None
            if isinstance(error, _CONNECTION_ERRORS):
                raise Unreachable(f"systemd cannot be reached over D-Bus: {error}") from None
            raise
        self.connection += 1
        self._start(self._watch(bus))
        return bus

    async def _watch(self, bus: MessageBus) -> None:
        with suppress(*_CONNECTION_ERRORS):
            await bus.wait_for_disconnect()  # type: ignore[no-untyped-call]
        self._missed()  # also if there is a new connection by now

    def _take_in(self, message: Message) -> None:
        if message.message_type is not MessageType.SIGNAL:
            return
        if message.member == "NameOwnerChanged":
            if message.body[0] == SYSTEMD and message.body[2]:
                self._start(self._subscribe())
        elif message.member == "Reloading":
            self._missed()
        else:
            self._heard(str(message.path), str(message.member), message.body)

    async def _subscribe(self) -> None:
        """Subscribe to a restarted systemd. If that fails, periodic polling finds changes."""
        with suppress(HostError):
            await self.call("Subscribe")
        self._missed()

    def _start(self, work: Any) -> None:
        task: asyncio.Task[None] = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)


def _daemon(member: str, rule: str) -> Message:
    return Message(
        destination=_DAEMON,
        path="/org/freedesktop/DBus",
        interface=_DAEMON,
        member=member,
        signature="s",
        body=[rule],
    )


def _manager(member: str) -> Message:
    return Message(destination=SYSTEMD, path=MANAGER, interface=f"{SYSTEMD}.Manager", member=member)


async def _ask(bus: MessageBus, request: Message) -> list[Any]:
    """Send a D-Bus request, and return the content of the response.

    The request is written before the first `await`.
    """
    try:
        answer = await bus.call(request)
    except _CONNECTION_ERRORS as error:
        raise Unreachable(f"the connection to D-Bus was lost: {error}") from None
    if answer is None:
        raise Unreachable("the connection to D-Bus was lost")
    if answer.message_type is MessageType.ERROR:
        text = str(answer.body[0]) if answer.body else str(answer.error_name)
        raise Refused(str(answer.error_name), text)
    return list(answer.body)
