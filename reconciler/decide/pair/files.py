"""Defines what a server of a pair keeps in local files, because the store may be unavailable."""

from enum import StrEnum
from typing import Any

from reconciler.decide.device_identity import Known
from reconciler.decide.records import FenceRecord, Record

REPORT_EVERY_S = 2.0
REPORT_VALID_S = 10.0


class Memory(Record):
    """This server's state in the protocol. It is kept in /run, so it ends with the boot.

    `ticket` is "" while this server yields, and `yielded` is then the ticket that it destroyed.
    `vouched` is the last ticket of the peer that this server may have vouched for, read from the
    peer's record at `vouched_revision`. `peer_boot` is the peer's boot at the last exchange of
    tickets. `compared` is set once both store members were found to have the same history; it names
    the separation that this comparison followed.
    """

    boot_id: str
    member: str
    peer: str
    ticket: str = ""
    armed: bool = False
    yielded: str = ""
    vouched: str = ""
    vouched_revision: int = 0
    peer_boot: str = ""
    compared: str = ""

    def without_ticket(self) -> "Memory":
        return self.model_copy(update={"ticket": "", "armed": False, "yielded": self.ticket})


class Holder(Record):
    """The holder file: while it exists, this server has the spare vote, also after a reboot.

    `ended` is the peer's ticket that was yielded or fenced. `fence` is the proof, if the peer did
    not yield. `recorded` means that the store has this file's `id`, and the proof;
    `recorded_at` is a store revision at which it did.
    """

    id: str
    member: str
    ended: str = ""
    fence: FenceRecord | None = None
    recorded: bool = False
    recorded_at: int = 0


class Fork(Record):
    """Says that both servers have used the spare vote, so their histories differ.

    The file survives reboots, and applies until the spare `member` is no longer in the store.
    """

    member: str
    peer: str
    evidence: str


class Tickets(Record):
    """This server's last tickets that the peer has vouched for, oldest first; kept across boots.

    `revision` is one that the store had reached while the last of them was valid.
    """

    vouched: tuple[str, ...] = ()
    revision: int = 0


class Orders(Record):
    """What this server needs to fence its peer without the store, copied from the store.

    `cluster` and `servers` are specs as JSON. `levels` are the peer's fence levels that passed a
    drill. `covers` are the peer's boots that groups wait for, and `addresses` those of its groups.
    `spared` means that maintenance mode forbids an automatic fence. `groups` and `peer_groups`
    count the groups of each server.
    """

    member: str
    cluster: dict[str, Any]
    servers: tuple[dict[str, Any], ...]
    known: Known = Known()
    levels: tuple[int, ...] = ()
    covers: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()
    power_on: bool = False
    spared: bool = False
    stopped: bool | None = None  # the cluster is stopped, which is then the reason for `spared`
    leaving: bool = False
    groups: int = 0
    peer_groups: int = 0
    fence_delay_s: float = 1.0


class RequestKind(StrEnum):
    FENCE = "fence"
    CONFIRM = "confirm"


class Request(Record):
    """An operator's `fence` or `fence confirm` on this server, while the store has no quorum.

    It is void after `until` (CLOCK_MONOTONIC), and if the peer has booted since `peer_boot`.
    """

    id: str
    kind: RequestKind
    server: str
    peer_boot: str
    until: float
    who: str = ""
    why: str = ""


class Reply(Record):
    """The agent's reply to the `Request` with this id. `begun` means that no guard refused it."""

    id: str
    ok: bool
    text: str
    next_command: str = ""
    begun: bool = False


class Condition(StrEnum):
    """The state of a pair as one server sees it. From NOT_CURRENT on, an operator must act."""

    ARMED = "armed"
    UNARMED = "unarmed"
    HOLDING = "holding"
    YIELDED = "yielded"
    WAITING = "waiting"
    FENCING = "fencing"
    NOT_CURRENT = "not-current"
    NOT_DRILLED = "not-drilled"
    PAUSED = "paused"
    FENCE_FAILED = "fence-failed"
    NO_SPARE = "no-spare"
    NO_QUORUM = "no-quorum"
    FORKED = "forked"


class Report(Record):
    """What the agent tells commands on this server, which cannot ask the store.

    `next_command` is set if an operator must act. A running agent replaces the report before
    `until` (CLOCK_MONOTONIC). It serves no request while it `has_store`.
    """

    server: str
    peer: str
    peer_boot: str
    condition: Condition
    text: str
    next_command: str = ""
    reply: Reply | None = None
    has_store: bool = False
    store_answers: bool = False  # although the agent has no session
    until: float = 0.0

    def is_fresh(self, now: float) -> bool:
        return 0 < self.until - now <= REPORT_VALID_S


def report_until(now: float) -> float:
    """Return `Report.until`. It advances in steps, so an unchanged report is seldom written."""
    return now // REPORT_EVERY_S * REPORT_EVERY_S + REPORT_VALID_S
