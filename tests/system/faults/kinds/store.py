"""The store: members away, quorum lost and back, history compacted, no space left."""

import contextlib
import random
import signal
import subprocess

from tests.support.lab.store_alarm import raise_no_space
from tests.system.faults.bed import TTL_S, Bed
from tests.system.faults.kinds.kind import Fault, kind

DISARM_ATTEMPTS = 4


def _away(bed: Bed, servers: list[str], blocked: str = "") -> Fault:
    """These members are killed and kept from coming back."""
    for server in servers:
        bed.program(server, "etcd", enabled=False)
        bed.signal(bed.pids(server, "etcd"), signal.SIGKILL)

    def heal() -> None:
        for server in servers:
            bed.program(server, "etcd", enabled=True)

    return Fault(tuple(servers), heal, " ".join(servers), blocked)


@kind("member-lost", "an etcd member is away for a while", (2.0, 20.0), survived=True)
def member(bed: Bed, rng: random.Random) -> Fault:
    return _away(bed, [rng.choice((bed.leader(), rng.choice(bed.servers)))])


@kind("quorum-lost", "a majority of etcd members is away for a while", (2.0, 2 * TTL_S))
def quorum(bed: Bed, rng: random.Random) -> Fault:
    count = rng.randint(bed.majority, len(bed.servers))
    return _away(bed, rng.sample(bed.servers, count), "quorum is lost")


@kind("quorum-paused", "a majority of etcd members stands still", (2.0, 2 * TTL_S))
def quorum_paused(bed: Bed, rng: random.Random) -> Fault:
    servers = rng.sample(bed.servers, rng.randint(bed.majority, len(bed.servers)))
    pids = [pid for server in servers for pid in bed.pids(server, "etcd")]
    bed.signal(pids, signal.SIGSTOP)
    return Fault(
        tuple(servers),
        lambda: bed.signal(pids, signal.SIGCONT),
        " ".join(servers),
        "quorum is lost",
    )


@kind("compacted", "the store's history is compacted up to now, and defragmented", (0.5, 2.0))
def compacted(bed: Bed, rng: random.Random) -> Fault:
    """While an agent stands still, so that its watch comes too late for what it has not seen."""
    server = rng.choice(bed.servers)
    pids = bed.pids(server, "agent")
    bed.signal(pids, signal.SIGSTOP)
    try:
        revision = bed.revision()
        bed.etcdctl("compact", str(revision))
    except (AssertionError, subprocess.SubprocessError):
        bed.signal(pids, signal.SIGCONT)
        raise
    detail = f"r{revision}, agent of {server} asleep"
    if rng.random() < 0.5:
        with contextlib.suppress(subprocess.SubprocessError):  # a member that is away has none
            bed.etcdctl("defrag")
            detail += ", defragmented"
    return Fault((server,), lambda: bed.signal(pids, signal.SIGCONT), detail)


@kind("no-space", "the store refuses every write: its quota is used up", (2.0, 20.0))
def no_space(bed: Bed, rng: random.Random) -> Fault:
    raise_no_space(bed.cluster.lab)

    def heal() -> None:
        for _ in range(DISARM_ATTEMPTS - 1):  # members that were away need an election
            with contextlib.suppress(subprocess.SubprocessError):
                bed.etcdctl("alarm", "disarm")
                return
        bed.etcdctl("alarm", "disarm")

    return Fault(bed.servers, heal, "", "the store takes no writes", needs_store=True)
