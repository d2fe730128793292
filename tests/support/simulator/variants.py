"""What a simulated cluster has beside networks and BMCs; drawn from the seed, or a story's own.

Even seeds get the plain cluster, odd ones some of the rest. `SimCluster` holds one.
"""

import random
from dataclasses import dataclass, field, replace
from typing import Any

from specs.instances import Runs

DISK, SERIAL = "quorum", "line"
# (D, W) that fit into a session of 10 s: ((D + W) x 1.1 + 1) / 0.9.
TERMS = ((6.0, 1.0), (5.0, 2.0), (4.0, 1.0), (4.0, 3.0), (3.0, 2.0))
RELATIONS = ("with", "apart", "after")
EVERY_PROOF = ("released", "fenced", "expired", "confirmed")


@dataclass(frozen=True, slots=True)
class Variant:
    """`stop`: groups under `onStoreLoss: stop`; with `expires` time alone moves them. `watchdog_s`:
    of every server, 0 for none. `mailbox_s`: patience of the mailbox on the disk, and then a poison
    pill is the second fence level. `serial`: a line between the first two servers. `exclusive`: no
    two groups on one server. `restores`: the store may come out of a backup. `deceives`: BMCs may
    lie about servers that nobody hears or reaches, which no software can tell from dead ones.
    `fence_s`: time-out of fence devices, 0 for a short one. `relation`: what the second group wants
    of the first one, as the field of its spec says it; "" for nothing. `live`: all that runs can
    move while it runs; only stories of migrations have it. `ask_s`: how long groups ask
    before a failover, 0 for not at all. `tolerance_s`: `stallTolerance`, which adds to
    `dead_man_s`. `runs`: the first group also has the resource `pg`, which runs in this way."""

    stop: tuple[str, ...] = ()
    expires: bool = False
    watchdog_s: float = 0.0
    dead_man_s: float = 6.0
    disk: bool = False
    mailbox_s: float = 0.0
    serial: bool = False
    exclusive: bool = False
    restores: bool = False
    deceives: bool = False
    fence_s: float = 0.0
    relation: str = ""
    live: bool = False
    ask_s: float = 0.0
    tolerance_s: float = 0.0
    promises: bool = False  # groups under `keep` accept `expired`: servers fence themselves
    targets: bool = False  # a pair has tie-breaker targets
    unfilled: bool = False  # a pair's spare has never run
    undrilled: bool = False  # no fence device of a pair has passed a drill
    runs: Runs | None = None
    elects: bool = False  # like PAF, the agent of `pg` elects among the running replicas

    @property
    def is_plain(self) -> bool:
        return replace(self, tolerance_s=0.0) == PLAIN

    def paths(self, names: tuple[str, ...]) -> list[dict[str, Any]]:
        """`heartbeatPaths` of the Cluster."""
        found: list[dict[str, Any]] = []
        if self.disk:
            mailbox = {"mailbox": f"{self.mailbox_s:g}s"} if self.mailbox_s else {}
            devices = dict.fromkeys(names, "/dev/quorum")
            found.append({"name": DISK, "type": "disk", "devices": devices, **mailbox})
        if self.serial:
            devices = dict.fromkeys(names[:2], "/dev/ttyS0")
            found.append({"name": SERIAL, "type": "serial", "devices": devices})
        return found


PLAIN = Variant()


@dataclass(slots=True)
class Disk:
    """The shared disk of heartbeats and mailboxes: what is written on it."""

    promises: dict[str, dict[str, Any]] = field(default_factory=dict)
    pills: dict[str, str] = field(default_factory=dict)


def variant_of(seed: int, groups: tuple[str, ...] = ("a", "b")) -> Variant:
    """The variant of a seed of chaos. A third of them tolerate stalls, as the default does."""
    return replace(_equipment(seed, groups), tolerance_s=4.0 if seed % 3 == 2 else 0.0)


def pair_variant_of(seed: int) -> Variant:
    """The same for a pair, without what a pair refuses or does not survive: proofs by time, and a
    BMC whose lie nothing contradicts. A restored store has no spare member."""
    without = {"expires": False, "promises": False, "deceives": False, "restores": False}
    return replace(variant_of(seed), **without, targets=seed % 5 < 2, unfilled=seed % 7 == 3)


def _equipment(seed: int, groups: tuple[str, ...]) -> Variant:
    if seed % 2 == 0:
        return PLAIN
    rng = random.Random(f"variant-{seed}")
    stop = rng.choice(((), groups[:1], groups))
    watchdog = rng.random() < 0.6
    dead_man_s, watchdog_s = rng.choice(TERMS) if watchdog else (6.0, 0.0)
    disk = rng.random() < 0.4
    # Only these, so that no seed of before has another cluster now.
    relation = random.Random(f"relation-{seed}").choice(RELATIONS) if seed % 16 == 3 else ""
    return Variant(
        stop=stop,
        expires=bool(stop) and watchdog and rng.random() < 0.7,
        watchdog_s=watchdog_s,
        dead_man_s=dead_man_s,
        disk=disk,
        mailbox_s=rng.choice((1.0, 2.0)) if disk and watchdog and rng.random() < 0.7 else 0.0,
        serial=rng.random() < 0.3,
        exclusive=rng.random() < 0.3 and not relation,
        restores=rng.random() < 0.25,
        deceives=rng.random() < 0.5,
        fence_s=rng.choice((0.0, 0.0, 60.0)),
        relation=relation,
        promises=watchdog and seed % 8 == 5,
    )
