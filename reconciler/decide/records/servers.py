"""Records servers: sessions, the coordinator, drains, holds and challenges."""

from reconciler.decide.records.base import Record
from reconciler.decide.records.causes import RequestedRecord


class Session(Record):
    """run/sessions/<server>: proves that this agent is alive. It expires with the agent's lease.

    `incarnation` changes with every session, `boot_id` with every power-on. `watchdog_s` is the
    timeout W of the hardware watchdog, which stays armed until the end of this boot (0: none).
    `dead_man_s` is the longest deadline D that the heartbeat daemon enforces or is about to enforce
    (0: an agent that does not report it). The record is written again, with the same incarnation,
    before either becomes longer. `reads_schema` is the newest schema of records that this agent can
    read; this record itself always has the oldest one.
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


class StoreLife(Record):
    """run/store: which etcd cluster these records belong to, and how often it was restored.

    A `store_id` that differs from the current one means that a backup was restored and nobody has
    run `store restored` yet. The first 16 bits of every epoch are the `generation`. `doubted` are
    servers that may still run something from before.
    """

    store_id: str
    generation: int = 0
    doubted: tuple[str, ...] = ()
    who: str = ""
    restored_wall: float = 0.0


class Coordinator(Record):
    """run/coordinator: which server decides for the cluster. Bound to that server's lease."""

    server: str
    incarnation: str


class Cordon(RequestedRecord):
    """run/cordons/<server>: the server accepts no groups, and evacuates those that it has.

    With a `boot_id` this is only for that boot, which is being shut down; otherwise it lasts until
    `undrain`. `last_boot` means that an operator drained the server, and this boot of it is being
    shut down meanwhile.

    `groups` ran there when the drain began. The drain ends by itself at `until_wall` (0: never),
    and with `move_back` they return then. `procedure` is the update or reboot that made it.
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
        """Return the boot that is being shut down gracefully; "" if there is none."""
        return self.boot_id or self.last_boot


class Hold(Record):
    """run/holds/<server>: lets this boot's agent be down for a time; see `servers.agent_hold`.

    `id` is the operation that asked for it, `for_s` how long it may last in total. `in_force` means
    that the server's heartbeat daemon has extended its deadline, `released` that somebody ended the
    hold early.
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
    """run/promises/<server>: this boot fences itself when it is cut off; see `servers.promises`.

    `dead_man_s` and `watchdog_s` are its longest D and W. `servers` is a digest of the servers
    among which it counts a majority. `hardware` means that its watchdog runs on while it is
    stalled.
    """

    server: str
    boot_id: str
    dead_man_s: float
    watchdog_s: float
    servers: str
    hardware: bool = False


class Challenge(Record):
    """run/challenges/<server>: asks the server to prove that it is alive by storing the nonce.

    `deaf` means that its heartbeats arrive, and it is asked because it reported that it hears no
    majority.
    """

    server: str
    challenger: str
    deaf: bool = False


class Answer(Record):
    """run/answers/<server>: repeats the nonce of the challenge."""

    server: str
    boot_id: str
    pulse_alive: bool = True
