"""Parses systemd unit names. Resource and monitor types use it."""

import re

_NAME = re.compile(r"[A-Za-z0-9:_.\\-]+(@[A-Za-z0-9:_.\\-]+)?\.service")
_MAX_NAME = 255
_OTHER_KINDS = frozenset(
    ("automount", "device", "mount", "path", "scope", "slice", "socket", "swap", "target", "timer")
)


def unit_name(value: object) -> object:
    """Return the full unit name of a systemd service, adding ".service" if it is missing.

    Raises ValueError if the value is not a service name.
    """
    if not isinstance(value, str):
        return value
    kind = value.rpartition(".")[2]
    if kind in _OTHER_KINDS:
        raise ValueError(f"{value[:80]!r} is a {kind}, not a service")
    name = value if kind == "service" else f"{value}.service"
    if name.endswith("@.service"):
        instance = name.replace("@.", "@NAME.")
        raise ValueError(
            f"{name[:80]!r} is a template; write an instance of it, as {instance[:80]}"
        )
    if len(name) > _MAX_NAME or not _NAME.fullmatch(name):
        raise ValueError(f"{value[:80]!r} is not the name of a service such as nginx.service")
    return name
