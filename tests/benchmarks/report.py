"""Runs as a table: minimum, median, maximum, the goal, and whether the median keeps it."""

import statistics
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Any

from clusterctl.text.table import table

Run = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Goal:
    """`limit` in the unit of the runs, and on top `times` the median of the benchmark `beside`.
    `at_least`: more is better."""

    limit: float
    beside: str = ""
    times: float = 1.0
    at_least: bool = False


TOLERANCE_MS = 4000
IMPORTS = ("import-cib", "import-crm", "import-keepalived", "import-clp")
PGBENCH = ("pgbench-1", "pgbench-8")
SUMMED = ("soak", "stalls")
"""One bad run fails the series."""
GOALS: dict[tuple[str, str], Goal] = {
    ("crash", "default"): Goal(TOLERANCE_MS + 400),
    ("crash-head", "default"): Goal(TOLERANCE_MS + 400),
    ("power-loss", "default"): Goal(0, "keepalived", 2),
    ("pair-writable", "default"): Goal(700),
    ("pair-crash", "default"): Goal(2500, "crash-of-three"),
    ("pair-crash-to-pacemaker", "default"): Goal(0, "pacemaker-two-node", 0.5),
    ("pair-protected", "default"): Goal(5000),
    **{
        (f"paf-{event}", profile): Goal(0, f"pacemaker-paf-{event}")
        for event in ("switchover", "failover")
        for profile in ("default", "fast-lan")
    },
    ("cable", "default"): Goal(TOLERANCE_MS + 1000),
    **{("stalls", profile): Goal(0) for profile in ("default", "virtual")},
    ("idle-server", "default"): Goal(0, "pacemaker-idle", 4),
    ("crash", "fast-lan"): Goal(300),
    ("crash-head", "fast-lan"): Goal(500),
    **{("kill", profile): Goal(40, "own-start") for profile in ("default", "fast-lan")},
    **{("address", profile): Goal(50) for profile in ("default", "fast-lan")},
    **{("move", profile): Goal(60, "own-start") for profile in ("default", "fast-lan")},
    ("move-proxies", "default"): Goal(0, "move-bare", 1.2),
    ("apply", "default"): Goal(4000),
    ("status", "default"): Goal(250),
    ("idle-cpu", "default"): Goal(1.5),
    ("idle-memory", "default"): Goal(90),
    ("idle-200-cpu", "default"): Goal(3),
    ("idle-200-memory", "default"): Goal(180),
    ("decide-full", "default"): Goal(1000),
    ("decide-change", "default"): Goal(10),
    ("decide-step", "default"): Goal(50),
    **{(name, "default"): Goal(5000) for name in IMPORTS},
    **{(f"{name}-memory", "default"): Goal(200) for name in IMPORTS},
    **{(f"{name}-growth", "default"): Goal(5) for name in IMPORTS},
    ("migration", "default"): Goal(100),
    ("migration-libvirt", "default"): Goal(100),
    ("console-first-view", "default"): Goal(300),
    ("console-wire", "default"): Goal(150),
    ("console-change", "default"): Goal(150),
    ("console-idle-cpu", "default"): Goal(0.5),
    ("console-idle-memory", "default"): Goal(60),
    ("console-200-cpu", "default"): Goal(25),
    ("mixed-apply", "default"): Goal(15000),
    ("mixed-idle", "default"): Goal(2.0),
    **{(f"monitors{mix}-cpu", "default"): Goal(15) for mix in ("", "-all-sql")},
    **{(f"monitors{mix}-memory", "default"): Goal(150) for mix in ("", "-all-sql")},
    **{(f"monitors{mix}-skipped", "default"): Goal(0) for mix in ("", "-all-sql")},
    ("soak", "default"): Goal(0),
    ("mirror-sync-seq", "default"): Goal(0.6, at_least=True),
    ("mirror-sync-fsync", "default"): Goal(0.5, at_least=True),
    ("mirror-sync-depth8", "default"): Goal(25000, at_least=True),
    ("mirror-async-seq", "default"): Goal(0.75, at_least=True),
    ("mirror-sync-seq-own-disks", "default"): Goal(0.6, at_least=True),
    ("mirror-async-seq-own-disks", "default"): Goal(0.75, at_least=True),
    ("mirror-peer-dies", "default"): Goal(20),
    ("mirror-peer-dies-lab", "default"): Goal(20),
    ("mirror-peer-silent", "default"): Goal(2.5),
    ("mirror-resync", "default"): Goal(250, at_least=True),
    ("mirror-resync-latency", "default"): Goal(3),
    ("mirror-memory", "default"): Goal(60),
    **{(f"{name}-ratio", "default"): Goal(0.8, at_least=True) for name in PGBENCH},
}
RATIOS = {name: goal.beside for (name, _), goal in GOALS.items() if goal.beside}
RATIOS |= {"idle-pulse": "idle-echo", "status": "status-alone", "pacemaker": "crash"}
RATIOS |= {"crash": "pacemaker-default"}
RATIOS |= {f"{n}-{kind}": f"{n}-local" for n in PGBENCH for kind in ("mirror", "replication")}
OF_BASE = "x base line"
UNITS = {
    **dict.fromkeys(("idle-cpu", "idle-200-cpu", "idle-pulse", "idle-echo"), "% of a core"),
    **dict.fromkeys(("idle-memory", "idle-200-memory"), "MiB"),
    **dict.fromkeys(("mixed-idle", "mixed-monitored"), "% of a core for 100"),
    **{f"monitors{mix}-cpu": "% of a core" for mix in ("", "-all-sql")},
    **{f"monitors{mix}-memory": "MiB" for mix in ("", "-all-sql")},
    **{f"monitors{mix}-skipped": "probes" for mix in ("", "-all-sql")},
    **dict.fromkeys(("console-idle-cpu", "console-200-cpu"), "% of a core"),
    **dict.fromkeys(("console-idle-memory", "console-200-memory"), "MiB"),
    "console-wire": "KiB",
    **{f"{name}-memory": "MiB" for name in IMPORTS},
    **{f"{name}-growth": "x the time" for name in IMPORTS},
    **dict.fromkeys(("pulse-250-calm", "pulse-250-alarm"), "% of a core"),
    **dict.fromkeys(("idle-server", "pacemaker-idle"), "% of a core"),
    "pair-idle-log": "KiB a day",
    "soak": "suspicions",
    "stalls": "restarts",
    "mirror-sync-seq": OF_BASE,
    "mirror-sync-fsync": OF_BASE,
    "mirror-sync-depth8": "IOPS",
    "mirror-async-seq": OF_BASE,
    "mirror-sync-seq-own-disks": OF_BASE,
    "mirror-async-seq-own-disks": OF_BASE,
    **{
        f"engine-{job}-{mirror}": OF_BASE
        for job in ("seq", "fsync", "depth8")
        for mirror in ("own-sync", "own-async", "drbd-sync", "drbd-async")
    },
    "mirror-peer-silent": "s",
    "mirror-resync": "MiB/s",
    "mirror-resync-latency": "x before",
    "mirror-memory": "MiB",
    **{f"{n}-{kind}": "tps" for n in PGBENCH for kind in ("local", "mirror", "replication")},
    **{f"{name}-ratio": "x replication" for name in PGBENCH},
}


def outcome(goal: Goal | None, value: float, runs: Sequence[Run]) -> tuple[str, str]:
    """The goal as shown, and `hit` or `miss`; nothing if what it depends on was not measured."""
    if goal is None or (goal.beside and not _median(runs, goal.beside)):
        return "", ""
    if goal.at_least:
        return f">= {goal.limit:g}", "hit" if value >= goal.limit else "miss"
    limit = goal.limit + goal.times * _median(runs, goal.beside)
    return f"{round(limit, 1):g}", "hit" if value <= limit else "miss"


def _median(runs: Sequence[Run], name: str) -> float:
    return statistics.median([run["value"] for run in runs if run["benchmark"] == name] or [0.0])


def summary(runs: Sequence[Run]) -> list[str]:
    """One row for each benchmark and profile. Crashes that met other roles are told apart."""
    heads = ("BENCHMARK", "PROFILE", "RUNS", "MIN", "MEDIAN", "MAX", "UNIT", "RATIO", "GOAL", "")
    return table(heads, _rows(runs))


def missed(runs: Sequence[Run]) -> list[str]:
    """The benchmarks whose median misses its goal."""
    return sorted({row[0].split()[0] for row in _rows(runs) if row[-1] == "miss"})


def _rows(runs: Sequence[Run]) -> list[tuple[str, ...]]:
    rows = []
    for (name, profile, roles), own in _cases(runs).items():
        values = [run["value"] for run in own]
        median, base = statistics.median(values), _median(runs, RATIOS.get(name, ""))
        ratio = f"{median / base:.2f} x {RATIOS[name]}" if base else ""
        counted = sum(values) if name in SUMMED else median
        judged = outcome(GOALS.get((name, profile)), counted, runs)
        numbers = (f"{number:g}" for number in (min(values), round(median, 2), max(values)))
        unit = UNITS.get(name, "ms")
        rows.append((name + roles, profile, str(len(values)), *numbers, unit, ratio, *judged))
    return rows


def _case(run: Run) -> tuple[str, str, str]:
    return run["benchmark"], run["profile"], f" {run['roles']}" if "roles" in run else ""


def reasons(runs: Sequence[Run]) -> list[str]:
    """Return a line for each missed goal, made of what its runs measured."""
    lines = []
    for (case, own), row in zip(_cases(runs).items(), _rows(runs), strict=True):
        name, _, _, _, median, _, unit, _, goal, verdict = row
        if verdict != "miss":
            continue
        parts = sorted(_spent(own).items(), key=lambda part: -part[1])
        middle = sorted(own, key=lambda run: run["value"])[len(own) // 2]
        if name in SUMMED:
            median = str(sum(run["value"] for run in own))
            middle = {"because": " ".join(filter(None, (run.get("because") for run in own)))}
        told = f"{f'Of these: {_listed(parts)}.' if parts else ''} {middle.get('because', '')}"
        profile = "" if case[1] == "default" else f" ({case[1]})"
        head = f"- `{name}`{profile}: {median} {unit}, goal {goal}."
        lines.append(f"{head} {told.strip() or 'This run measured no cause.'}")
    return lines


def _cases(runs: Sequence[Run]) -> dict[tuple[str, str, str], list[Run]]:
    return {case: list(own) for case, own in groupby(sorted(runs, key=_case), _case)}


def _spent(runs: Sequence[Run]) -> dict[str, float]:
    """Return the median of each part, in the order of the runs' parts."""
    spent = [run.get("spent", {}) for run in runs]
    names = dict.fromkeys(part for one in spent for part in one)
    return {part: statistics.median(one[part] for one in spent if part in one) for part in names}


def _listed(parts: Iterable[tuple[str, float]]) -> str:
    return "; ".join(f"{part} {float(f'{amount:.3g}'):g}" for part, amount in parts)


def phases(runs: Sequence[Run]) -> list[str]:
    """The medians of the parts that each figure consists of."""
    rows = [
        (name + roles, profile, part, f"{round(amount, 2):g}", UNITS.get(name, "ms"))
        for (name, profile, roles), own in _cases(runs).items()
        for part, amount in _spent(own).items()
    ]
    return table(("BENCHMARK", "PROFILE", "PART", "MEDIAN", "UNIT"), rows) if rows else []


def where_it_goes(runs: Sequence[Run]) -> list[str]:
    """The parts of each server's idle cost."""
    rows = []
    for run in runs:
        for part, cost in sorted(run.get("parts", {}).items()):
            server = run["server"] + (" (coordinator)" if run["coordinator"] else "")
            words = (f"{cost[word]:g}" for word in ("cpu", "wakes", "rss", "pss"))
            rows.append((server, part, *words))
    return table(("SERVER", "PART", "CPU %", "WAKES/S", "RSS MIB", "PSS MIB"), rows) if rows else []
