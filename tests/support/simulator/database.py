"""How the resource agent of the simulated resource `pg` behaves; stories change it."""

from dataclasses import dataclass, field

from reconciler.decide.roles.changes import Notice

GROUP, NAME = "a", "pg"
BROKEN = "broken"
"""The version of the spec with which no instance starts."""


@dataclass(slots=True)
class Database:
    """`scores`: what the monitor sets on each server, None for no score; the default is 10.

    `positions`: how much data each server has. Like PAF, the agent refuses a promotion while a
    running replica has more, and gives that one the highest score. `hangs`: the (server, action)
    pairs that time out. `late_s`: on these servers a promotion times out, and the database
    completes it so long after its beginning. `action_s`: the duration of an action, if it is slow.
    `deposes`: while it is a primary, this server's monitor gives the other one a negative score.
    `declines`: on these servers a promotion reports a success and does nothing, as `galera` can.
    `unanswered`: on these servers the monitor times out. `slow_monitor_s`: it takes this long.
    `crashed`: on these servers the monitor reports a stopped instance as a failed primary.
    `patient`: on these servers a promotion neither ends nor times out.
    `follows`: unless None, a promotion records its server in an attribute, as the Redis agent does,
    and this maps each replica to the server that it has read there in `post-promote`.
    `quick_restarts`: how often an instance was restarted by hand between two monitor actions.
    `refuses_queries`: on these servers the query for the replica's position fails.
    `unreadable_starts`: on these servers the PID file cannot be read.
    `slow_notify_s`: on these servers a notification takes this long.
    `actions` records (server, action, notice) at the beginning of each.
    """

    scores: dict[str, str | None] = field(default_factory=dict)
    positions: dict[str, int] = field(default_factory=dict)
    quick_restarts: dict[str, int] = field(default_factory=dict)
    refuses_queries: set[str] = field(default_factory=set)
    unreadable_starts: set[str] = field(default_factory=set)
    slow_notify_s: dict[str, float] = field(default_factory=dict)
    hangs: set[tuple[str, str]] = field(default_factory=set)
    late_s: dict[str, float] = field(default_factory=dict)
    action_s: dict[str, float] = field(default_factory=dict)
    deposes: dict[str, str] = field(default_factory=dict)
    declines: set[str] = field(default_factory=set)
    unanswered: set[str] = field(default_factory=set)
    slow_monitor_s: dict[str, float] = field(default_factory=dict)
    crashed: set[str] = field(default_factory=set)
    notifies: bool = True
    monitor_s: float = 2.0
    patient: set[str] = field(default_factory=set)
    follows: dict[str, str] | None = None
    actions: list[tuple[str, str, Notice | None]] = field(default_factory=list)
