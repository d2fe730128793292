"""Defines passes: tokens that replace a session's key in a URL, and expire after 30 seconds.

It is the key, masked by a digest of the time and of what the store knows of the whole secret. So
every server can read it without a write, but the cookie is not enough to read or prolong it.
"""

from collections.abc import Iterable

from clusterctl.access.vault import digest

PASS_S = 30


def make_pass(half: str, key: str, wall: float) -> str:
    return f"{int(wall)}_{_masked(key, digest(half + key), int(wall))}"


def key_in_pass(half: str, given: str, known: Iterable[str], wall: float) -> str:
    """Return the key, or "". `known` are the digests of the session's whole secrets."""
    made, _, masked = given.partition("_")
    for whole in known if abs(wall - int(made)) <= PASS_S else ():
        if digest(half + (key := _masked(masked, whole, int(made)))) == whole:
            return key
    return ""


def _masked(key: str, whole: str, made: int) -> str:
    mask = digest("pass", whole, str(made))[: len(key)]
    return f"{int(key, 16) ^ int(mask, 16):0{len(key)}x}"
