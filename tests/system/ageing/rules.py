"""How far each quantity may grow. A ceiling is the product's own bound."""

from clusterctl.access import audit
from reconciler.adapters import journal
from reconciler.diagnostics import decisions
from reconciler.mirror.log import LOG_BYTES
from tests.system.ageing.cluster import MIRRORS, SERVERS, WAL_FILES
from tests.system.ageing.day import WEEK
from tests.system.ageing.judge import AsAtFirst, Ceiling, Level, Rule, Shown, Unchanged

KIB, MIB = 2**10, 2**20
WAL_BYTES = 64_000_000
# The audit log is trimmed by chance. This many entries in a row miss it once in e**20 times.
UNTRIMMED = 20 * audit.TRIM_EVERY
AUDIT_ENTRIES = sum(most + UNTRIMMED for most in audit.MOST.values())
TOMBSTONE_KEYS = 3
"""A deleted group keeps its epoch for ever: an ownership, a release and a verdict."""
TOMBSTONE_MEMORY = 56 * KIB
"""For those records, and for the copies that are made to decide and to keep decisions."""
STARTED_BYTES = 48
"""Until a group stops or moves, its status lists each resource that has started in it."""
REVISIONS_FILL_IN = 20
"""Days until the spec revisions that are kept exist, and the first older ones are pruned."""

RULES: dict[str, Rule] = {
    "started": Unchanged(),
    "processes": Level(2),  # a sample may meet a monitor's probe
    "zombies": Level(0, fills_in=20),  # a few samples in a row may each meet a probe that exits
    "descriptors": Level(2),
    # A client connects to a further member when a request is slow, and stays connected.
    **{f"descriptors: {server} etcd": Level(8) for server in SERVERS},
    "threads": Level(4),  # pools grow on demand, up to their size
    "memory": Level(2 * MIB, 0.02, daily=TOMBSTONE_MEMORY / WEEK),
    # It reads the whole audit log of logins to trim it.
    "web memory": Level(4 * MIB, 0.02, daily=TOMBSTONE_MEMORY / WEEK),
    # It keeps 5,000 Raft entries, and Go collects garbage only when the heap has doubled.
    "etcd memory": Level(16 * MIB, 0.1, fills_in=40),
    "cgroups": Level(0),
    "keys": Level(4),
    "keys: spec": Level(10, fills_in=REVISIONS_FILL_IN),
    "keys: audit": Ceiling(AUDIT_ENTRIES),
    "keys: deleted groups": Ceiling(TOMBSTONE_KEYS + 1, daily=TOMBSTONE_KEYS / WEEK),
    "stored bytes": Level(4 * KIB),
    "stored bytes: spec": Level(8 * KIB, fills_in=REVISIONS_FILL_IN),
    "stored bytes: status": Level(4 * KIB, daily=STARTED_BYTES),
    "stored bytes: audit": Ceiling(AUDIT_ENTRIES * KIB),
    "stored bytes: deleted groups": Ceiling(2 * KIB, daily=2 * KIB / WEEK),
    "leases": Level(2),
    "files": Level(2),
    "disk": Level(16 * KIB),
    "epochs file": Ceiling(KIB, daily=32 / WEEK),  # one entry for each deleted group
    "database": Level(2 * MIB, daily=8 * KIB),  # the audit log and the deleted groups are in it
    # Besides those that are kept: one is prepared, and etcd purges only every 30 s.
    "write-ahead log": Ceiling((WAL_FILES + 2) * WAL_BYTES * 1.05),
    "event files": Ceiling(2 * (journal.FILE_LIMIT_BYTES + MIB)),
    # Each engine keeps two logs, and for each a file of time stamps with the same limit.
    "mirror logs": Ceiling(len(MIRRORS) * 4 * (LOG_BYTES + 4 * KIB)),
    "decisions": Ceiling(decisions.KEPT + 1),  # one may be half written
    "decision bytes": Shown(),
    "journal": Shown(),  # on a real server this is systemd's journal, which has its own limits
    "status keys": Level(4),
    "status bytes": Level(4 * KIB, daily=STARTED_BYTES),
    "status work": AsAtFirst(1.5),
    "status ms": Shown(),
}

ALLOCATION_RULES: dict[str, Rule] = {
    # A connection to another etcd member takes about 100 KiB, and stays open.
    "allocated": Level(256 * KIB, fills_in=REVISIONS_FILL_IN),
    # etcd's index takes up to 400 bytes for each of the audit log's 10 new keys a day.
    "etcd allocated": Level(512 * KIB, daily=4 * KIB, fills_in=40),
    # The meter changes the allocator, so these tolerances would not apply.
    "memory": Shown(),
    "web memory": Shown(),
}
"""For `--allocations`, which adds no records of deleted names from the middle fifth on."""
