"""Setup that `test_watchdog.py` shares with other tests."""

import errno
import os
import struct


class Kernel:
    """A watchdog driver behind its ioctls. It records each call and its time-out.

    `least` is the shortest time-out that it accepts, or None if it accepts none. A `stubborn`
    driver cannot be disarmed.
    """

    def __init__(
        self,
        timeout: int,
        *,
        least: int | None = 1,
        identity: bytes = b"softdog",
        stubborn: bool = False,
    ) -> None:
        self.timeout, self.least, self.identity = timeout, least, identity
        self.stubborn, self.asked = stubborn, list[tuple[str, int]]()

    def ioctl(self, _descriptor: int, request: int, value: bytes) -> bytes:
        if request == 0x80285700:
            return struct.pack("II32s", 0x8180, 0, self.identity)
        (number,) = struct.unpack("i", value)
        what = {0x80045707: "get", 0xC0045706: "set", 0x80045704: "options"}[request]
        self.asked.append((what, number))
        if what == "options" and self.stubborn:
            raise OSError(errno.EBUSY, "nowayout")
        if what == "get" and not self.timeout:
            raise OSError(errno.EOPNOTSUPP, "it tells none")
        if what == "set":
            if self.least is None or number < self.least:
                raise OSError(errno.EOPNOTSUPP if self.least is None else errno.EINVAL, "no")
            self.timeout = number
        return struct.pack("i", self.timeout)

    def write(self, _descriptor: int, data: bytes) -> int:
        self.asked.append(("write", data[0]))
        return len(data)

    def count(self, what: str) -> int:
        return [name for name, _ in self.asked].count(what)


def null() -> int:
    """Return a character device that ignores everything."""
    return os.open("/dev/null", os.O_WRONLY)
