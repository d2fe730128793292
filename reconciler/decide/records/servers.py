"""Defines the records about servers: sessions, coordinator, drains, holds, liveness checks."""

from reconciler.decide.records.base import Record
from reconciler.decide.records.causes import RequestedRecord


class Session(Record):
    """Shows that a server's agent is alive (run/sessions/<server>).

    The record expires with the agent's lease. `incarnation` changes with every session, `boot_id`
    with every power-on. `watchdog_s` is the timeout of the hardware watchdog, which stays armed
    until the end of this boot (0: none). `dead_man_s` is the longest dead-man timeout that the
    heartbeat daemon enforces or is about to enforce (0: an agent that does not report it). The
    record is written again, with the same incarnation, before either timeout is increased.
    `reads_schema` is the newest schema of records that this agent can read. The session record
    itself is always written in the oldest supported schema.
    """

    server: str
    boot_id: str
    incarnation: str
    lease: int
    version: str = ""
    generation: int = 0
    started_wall: float = 0.0
    watchdog_s: float = 0.0
    dead_man_s: float = 0.0
    reads_schema: int = 1
    features: tuple[str, ...] = ()  # supported features, which older agents ignore
    vocabulary: str = ""  # the id of its `PublishedVocabulary`; agents before 0.3.0 have none
    released: dict[str, str] | None = None  # only after a restore: `KnownStore.released`


class StoreLife(Record):
    """Identifies the etcd cluster that holds the records, and counts its restores (run/store).

    If `store_id` differs from the id of the running etcd cluster, a backup was restored and nobody
    has run `store restored` yet. `generation` counts the restores, and forms the first 16 bits of
    every epoch. `doubted` lists the servers that may still run groups from before the restore.
    """

    store_id: str
    generation: int = 0
    doubted: tuple[str, ...] = ()
    who: str = ""
    restored_wall: float = 0.0


class Coordinator(Record):
    """Names the server that makes the decisions for the cluster (run/coordinator).

    The record expires with that server's lease.
    """

    server: str
    incarnation: str


class MemberRestart(Record):
    """The one server whose store member may restart now (run/member-restart). It has a lease."""

    server: str


class Cordon(RequestedRecord):
    """Marks a server as drained: its groups move away, and it accepts no new ones.

    The record is stored at run/cordons/<server>. If `boot_id` is set, the server is shutting down
    and the record applies only to that boot. Otherwise it applies until `undrain`. `last_boot` is
    set if a server that an operator or a final action drained is also shutting down.

    `groups` lists the groups that ran on the server when the drain began. The drain ends
    automatically at `until_wall` (0: never). With `move_back`, the groups then return. `procedure`
    identifies the update or reboot that requested the drain.
    """

    server: str
    boot_id: str = ""
    last_boot: str = ""
    why: str = ""
    since_wall: float = 0.0
    groups: tuple[str, ...] = ()
    until_wall: float = 0.0
    move_back: bool = False
    procedure: str = ""

    @property
    def ending_boot(self) -> str:
        """Return the server's boot id if it is shutting down gracefully; otherwise ""."""
        return self.boot_id or self.last_boot


class Hold(Record):
    """Allows a server's agent to be down for a limited time (run/holds/<server>).

    It applies to one boot; see `servers.agent_hold`. `id` is the operation that requested the hold,
    and `for_s` is its maximum length. `in_force` means that the server's heartbeat daemon has
    extended the dead-man deadline. `released` means that the hold was ended early.
    """

    server: str
    boot_id: str
    id: str
    for_s: float
    until_wall: float
    in_force: bool = False
    released: bool = False
    who: str = ""
    why: str = ""


class Promise(Record):
    """A server's promise to fence itself if it becomes isolated (run/promises/<server>).

    It applies to one boot; see `servers.promises`. `dead_man_s` and `watchdog_s` are the server's
    longest dead-man and watchdog timeouts. `servers` is a digest of the list of servers that it
    uses to count a majority. `hardware` means that its watchdog keeps running while the server is
    stalled.
    """

    server: str
    boot_id: str
    dead_man_s: float
    watchdog_s: float
    servers: str
    hardware: bool = False


class Challenge(Record):
    """Asks a server to prove that it is alive (run/challenges/<server>).

    The server answers by writing the nonce back to the store. `deaf` means that the server still
    sends heartbeats, but has reported that it receives none from a majority.
    """

    server: str
    challenger: str
    deaf: bool = False


class Departure(Record):
    """A server's announcement that it takes a final action on itself (run/departures/<server>).

    It is bound to the lease of the session `incarnation`. `nonce` identifies the action.
    """

    server: str
    incarnation: str


class Answer(Record):
    """A server's reply to a liveness `Challenge`, with the same nonce (run/answers/<server>)."""

    server: str
    boot_id: str
    pulse_alive: bool = True
