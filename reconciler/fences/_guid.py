"""Validates the field of fence types that holds a server's GUID."""

from specs.guid import digits, is_guid, same_guid, says_nothing

__all__ = ["checked_guid", "digits", "same_guid", "says_nothing"]


def checked_guid(guid: str) -> str | None:
    """Return the GUID, or None if it is a placeholder that identifies no machine.

    Raises `ValueError` if the text is not a GUID.
    """
    if not is_guid(guid):
        raise ValueError(f"'{guid}' is not a GUID of 32 hexadecimal digits")
    return None if says_nothing(guid) else guid
