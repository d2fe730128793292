"""Defines passes: tokens that replace a session's key in a URL, and expire after 30 seconds.

A pass is the session key, masked with a digest of the time and of the stored digest of the session
secret. So every server can decode a pass without writing to the store. The cookie alone is not
enough to decode or extend it.
"""

from collections.abc import Iterable

from clusterctl.access.vault import digest

PASS_S = 30


def make_pass(half: str, key: str, wall: float) -> str:
    return f"{int(wall)}_{_masked(key, digest(half + key), int(wall))}"


def key_in_pass(half: str, given: str, known: Iterable[str], wall: float) -> str:
    """Decode the session key from the URL token `given`; return "" if it is invalid or expired.

    `half` is the cookie's half of the secret. `known` are the digests of the session's secrets.
    """
    made, _, masked = given.partition("_")
    for whole in known if abs(wall - int(made)) <= PASS_S else ():
        if digest(half + (key := _masked(masked, whole, int(made)))) == whole:
            return key
    return ""


def _masked(key: str, whole: str, made: int) -> str:
    mask = digest("pass", whole, str(made))[: len(key)]
    return f"{int(key, 16) ^ int(mask, 16):0{len(key)}x}"
