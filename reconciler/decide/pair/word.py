"""Encodes what the servers of a pair tell each other in their heartbeats.

The text is short, because a serial line carries it too.
"""

from dataclasses import dataclass
from functools import lru_cache

_FLAGS = {"a": "able", "s": "sick", "r": "rehearses", "f": "forked", "c": "cut_off", "p": "probing"}


@dataclass(frozen=True, slots=True)
class Word:
    """One server's state in the protocol. For the tickets see `files.Memory` and `files.Holder`.

    `able` means that the server could take the vote now, and `sick` that its store member does not
    answer. `rehearses` asks the peer to yield, so that this server can fill its spare's directory.
    `cut_off` means that it reaches none of the tie-breaker targets, and `probing` that it does not
    know that yet.
    """

    member: str = ""
    ticket: str = ""
    yielded: str = ""
    vouched: str = ""
    holds: str = ""
    ended: str = ""
    groups: int = 0
    able: bool = False
    sick: bool = False
    rehearses: bool = False
    forked: bool = False
    cut_off: bool = False
    probing: bool = False
    recorded_at: int = 0

    def encode(self) -> str:
        flags = "".join(letter for letter, name in _FLAGS.items() if getattr(self, name))
        tickets = self.member, self.ticket, self.yielded, self.vouched, self.holds, self.ended
        recorded = (str(self.recorded_at),) if self.recorded_at else ()
        return ",".join((*tickets, str(self.groups), flags, *recorded))


def short(member: str) -> str:
    """Return enough of the spare's member id to tell this pair from an earlier one."""
    return member[-8:]


@lru_cache(maxsize=4)
def decode(text: str) -> Word | None:
    """Return the word in a heartbeat, or None. Fields and flags of newer agents are ignored."""
    parts = text.split(",")
    if len(parts) < 8 or not parts[6].isdecimal():
        return None
    member, ticket, yielded, vouched, holds, ended, groups, letters = parts[:8]
    flags = {name: letter in letters for letter, name in _FLAGS.items()}
    at = int(parts[8]) if parts[8:] and parts[8].isdecimal() else 0
    return Word(
        member, ticket, yielded, vouched, holds, ended, int(groups), recorded_at=at, **flags
    )
