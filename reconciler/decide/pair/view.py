"""Defines the input of the pair's protocol, which is complete without the store."""

from dataclasses import dataclass, field
from enum import StrEnum

from reconciler.decide.hearing import PeersView, PeerView
from reconciler.decide.pair.files import Fork, Holder, Memory, Orders, Tickets
from reconciler.decide.pair.word import Word, decode, short
from reconciler.decide.records import FenceRecord
from reconciler.decide.records.pair import Vote
from reconciler.decide.snapshot import Stored
from specs.cluster import Timing

NEVER = float("-inf")


@dataclass(frozen=True, slots=True)
class SpareState:
    """The spare member on this server.

    `problem` says why it cannot be started here. `ready` means that its directory was filled by the
    installed etcd release. `running` means that its process exists. `awake` means that this
    server's member leads, and that the spare has caught up with it.
    """

    problem: str = ""
    ready: bool = False
    running: bool = False
    awake: bool = False


class Member(StrEnum):
    """How a store member responds. One that started without a quorum only listens."""

    ANSWERS = "answers"
    LISTENS = "listens"
    ABSENT = "absent"


class Histories(StrEnum):
    """The result of reading the same revision from the store members of both servers."""

    SAME = "same"
    DIFFERENT = "different"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Findings:
    """The latest results of this server's probes. Each time is when that probe began.

    `own` and `peer` are the store members, asked directly. `peer_current_at` is when the peer's
    member last had every committed write. `reaches_targets` is None while the tie-breaker targets
    have not been probed during the present trouble.
    """

    members_at: float = NEVER
    own: Member = Member.ANSWERS
    peer: Member = Member.ANSWERS
    compared_at: float = NEVER
    histories: Histories = Histories.UNKNOWN
    peer_current_at: float = NEVER
    reaches_targets: bool | None = None


@dataclass(frozen=True, slots=True)
class PeerOff:
    """A proof that the peer is off. `ticket` is the last one vouched for when the fence began."""

    ticket: str
    record: FenceRecord


@dataclass(frozen=True, slots=True)
class Attempts:
    """This server's attempts to fence the peer since it was last heard."""

    running: bool = False
    failed: int = 0
    failed_at: float = NEVER
    detail: str = ""


@dataclass(frozen=True, slots=True)
class Records:
    """What the store last said about the pair.

    `member` and `peer` are "" if this server is in no pair. `must_yield` and `peer_must_yield` mean
    that the server is about to go down. `busy` means that maintenance or a fence is in progress.
    `executor` is the server that carries out that fence.
    """

    member: str = ""
    peer: str = ""
    own: Stored[Vote] | None = None
    other: Stored[Vote] | None = None
    must_yield: bool = False
    peer_must_yield: bool = False
    busy: bool = False
    executor: str = ""


@dataclass(frozen=True, slots=True)
class View:
    """The complete input of `protocol.decide_pair`.

    `records` is None until this agent has read the store. `store_at` is when the store last
    confirmed anything to this server. `quiet_since` is the latest time at which the peer may have
    been alive unnoticed, such as the end of a stall of this server. `heard_since` is when the peer
    was last heard again after a silence. `random` is a fresh value for a ticket or a holder's id.
    """

    now: float
    me: str
    boot_id: str
    random: str
    timing: Timing
    peers: PeersView
    memory: Memory | None = None
    holder: Holder | None = None
    fork: Fork | None = None
    orders: Orders | None = None
    records: Records | None = None
    proof: PeerOff | None = None
    spare: SpareState = field(default_factory=SpareState)
    findings: Findings = field(default_factory=Findings)
    attempts: Attempts = field(default_factory=Attempts)
    asleep: bool = False  # the holder has told its spare to stop
    store_at: float = NEVER
    read_only_at: float = NEVER  # its last read of the store while it declined a session
    store_full_at: float = NEVER  # when a full store last refused its session
    quiet_since: float = NEVER
    heard_since: float = NEVER
    read_off_at: float = NEVER
    took_at: float = NEVER  # when this agent last took the vote
    rehearses: bool = False  # a rehearsal is due; see `Word.rehearses`
    was_unpaired: bool = False  # this agent has seen the cluster before it became a pair
    is_fork_set_aside: bool = False  # an operator's command has replaced this server's store
    tickets: Tickets = field(default_factory=Tickets)
    revision: int = 0  # the highest store revision that this agent has seen

    @property
    def peer(self) -> PeerView | None:
        return self.peers.peers.get(self.memory.peer) if self.memory else None

    @property
    def hears_peer(self) -> bool:
        peer = self.peer
        if peer is None or peer.heard_at is None or not self.peers.pulse_alive:
            return False
        return not (peer.suspect or peer.silent)

    @property
    def word(self) -> Word | None:
        """The peer's state, if its heartbeats arrive now."""
        if self.peer is None or self.memory is None or not self.hears_peer:
            return None
        word = decode(self.peer.pair)
        return word if word is not None and word.member == short(self.memory.member) else None

    @property
    def hears_peers_agent(self) -> bool:
        return self.hears_peer and self.peer is not None and bool(self.peer.agent_alive)

    @property
    def other(self) -> Stored[Vote] | None:
        """The peer's record, if it concerns the same spare member."""
        other = self.records.other if self.records else None
        is_same = other and self.memory and other.record.member == self.memory.member
        return other if is_same else None

    @property
    def is_troubled(self) -> bool:
        """Whether the peer or the store is overdue, so that members and targets are probed."""
        is_overdue = self.now - self.store_at > 1.5 * self.timing.session_renewal
        return self.holder is None and (is_overdue or not self.hears_peer)

    @property
    def has_probed(self) -> bool:
        return self.findings.reaches_targets is not None and self.findings.members_at > NEVER

    @property
    def has_store(self) -> bool:
        """Whether the store has a quorum, as far as this server can tell."""
        return self.now - self.store_at <= self.timing.stale_after

    @property
    def only_reads_store(self) -> bool:
        """Whether `store_at` is old only because this server has not asked for a session."""
        return self.now - self.read_only_at <= self.timing.dead_man

    @property
    def finds_store_full(self) -> bool:
        """Whether this server has no session only because the store accepts no writes."""
        is_recent = self.now - self.store_full_at <= self.timing.dead_man
        return is_recent and self.store_full_at > self.store_at

    @property
    def spare_problem(self) -> str:
        """Why this server cannot take the vote although it may be armed; "" if it can."""
        if self.peers.pulse_alive and not self.peers.carries_pair:
            return "its heartbeat daemon is from an older release"
        return self.spare.problem
