"""Writes and reads the few ASN.1 (BER) elements that LDAP and the dates of a certificate need."""

BOOLEAN, INTEGER, TEXT, ENUMERATED, SEQUENCE = 0x01, 0x02, 0x04, 0x0A, 0x30


def element(tag: int, *parts: bytes) -> bytes:
    """Encode one BER element from a tag and the parts of its content."""
    content = b"".join(parts)
    size = len(content)
    return bytes([tag]) + (bytes([size]) if size < 0x80 else b"\x84" + size.to_bytes(4)) + content


def elements(data: bytes) -> list[tuple[int, bytes]]:
    """Decode consecutive BER elements into (tag, content) pairs. Raises `ValueError`."""
    found, at = [], 0
    while at < len(data):
        tag, size = data[at : at + 2]
        at += 2
        if size & 0x80:
            end = at + (size & 0x7F)
            size, at = int.from_bytes(data[at:end]), end
        if at + size > len(data):
            raise ValueError("an ASN.1 element is truncated")
        found.append((tag, data[at : at + size]))
        at += size
    return found
