"""Compares GUIDs of machines (SMBIOS UUIDs) as firmware, management controllers and people write
them."""

import re

_ZEROS, _ONES = "0" * 32, "f" * 32
# What board makers leave in the firmware of thousands of machines.
_UNCHANGED = "03000200040005000006000700080009"


def digits(guid: str) -> str:
    """Return only the 32 digits of the GUID, in lower case."""
    return "".join(char for char in guid.lower() if char.isalnum())


def is_guid(text: str) -> bool:
    return re.fullmatch(r"[0-9a-f]{32}", digits(text)) is not None


def says_nothing(guid: str) -> bool:
    """Return whether the GUID is a placeholder that identifies no machine.

    Placeholders are all zeros (*not present*), all ones (*not set*), and a vendor default that many
    machines share.
    """
    plain = digits(guid)
    return plain in ("", _ZEROS, _ONES) or same_guid(plain, _UNCHANGED)


def same_guid(one: str, other: str) -> bool:
    """Return whether two GUIDs are equal, allowing for different byte orders.

    Firmware and tools may reverse all bytes, swap the bytes of the first three fields (SMBIOS), or
    do both. With 128 random bits, these few variants do not cause false matches.
    """
    if digits(one) == digits(other):
        return True
    if not is_guid(one) or not is_guid(other):
        return False
    raw, wanted = bytes.fromhex(digits(one)), bytes.fromhex(digits(other))
    backwards = raw[::-1]
    return wanted in (backwards, _swapped(raw), _swapped(backwards), _swapped(raw)[::-1])


def _swapped(raw: bytes) -> bytes:
    return raw[3::-1] + raw[5:3:-1] + raw[7:5:-1] + raw[8:]
