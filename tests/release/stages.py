"""What a release must pass. Each stage is one command that exits with 0 only if its claim holds."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

SEED = "{seed}"
"""Stands for a number that follows from the code, so that each change meets new seeds."""
SEEDS = 2000
_ALL_SEEDS = range(SEEDS)
_ROLES_PARTS = 4
_PYTHON = ".venv/bin/python -m"
_LONG = (
    "tests/simulation",
    "tests/reconciler",
    "tests/clusterctl",
    "tests/system/integration",
    "tests/system/faults",
    "tests/system/everyday",
    "tests/system/services",
    "tests/system/packaging",
    "tests/system/acceptance",
    "tests/benchmarks",
)
_SPLIT_BY = {
    "tests/simulation": "chaos",
    "tests/reconciler": "mirror",
    "tests/system/integration": "pair",
}
"""The longest folders, each with the pytest keyword of the tests that get a stage of their own."""
_MARKS = "-q --instafail -m 'long and not guest'"


@dataclass(frozen=True, slots=True)
class Stage:
    """`hours` only ends a stage that hangs. `seeds` are offsets from the code's seed."""

    name: str
    claim: str
    command: str
    hours: float = 4.0
    seeds: range = _ALL_SEEDS

    def command_at(self, seed: int) -> str:
        first, end = seed + self.seeds.start, seed + self.seeds.stop
        return self.command.replace(SEED, str(first)).replace("{end}", str(end))


def _make(target: str, arguments: str) -> str:
    return f'make {target} ARGS="{arguments}"'


def _long_tests() -> Iterator[Stage]:
    """Yield one or two stages for each large folder, so that an interruption costs little."""
    for folder in _LONG:
        name, tests = f"long-{folder.rpartition('/')[2]}", f"{_MARKS} {folder}"
        claim = f"The long tests in `{folder}` pass."
        if word := _SPLIT_BY.get(folder):
            part = f"The long {word} tests in `{folder}` pass."
            yield Stage(f"long-{word}", part, _make("test-long", f"{tests} -k {word}"))
            claim = f"The other long tests in `{folder}` pass."
            tests = f"{tests} -k 'not {word}'"
        yield Stage(name, claim, _make("test-long", tests))
    rest = " ".join(f"--ignore {folder}" for folder in _LONG)
    yield Stage("long-rest", "All other long tests pass.", _make("test-long", f"{_MARKS} {rest}"))


def _fresh_roots() -> tuple[Stage, ...]:
    return tuple(
        Stage(
            f"debian-{number}-{target}",
            f"`make {target}` works in a minimal Debian {number}.",
            f"{_PYTHON} tests.release.fresh_root {suite} {target}",
        )
        for number, suite in ((12, "bookworm"), (13, "trixie"))
        for target in ("demo", "test")
    )


def _bench(name: str, claim: str) -> Stage:
    return Stage(f"bench-{name}", claim, _make("bench", f"{name} --runs 3 --keep"))


def _seeds(name: str, claim: str, options: str = "") -> Stage:
    """These take hours, so finished seeds are kept in the clone for an interrupted stage."""
    arguments = f"{options} --resume build/{name}.jsonl".strip()
    return Stage(name, claim, f'make simulate SEEDS={SEED}:{{end}} ARGS="{arguments}"', hours=8.0)


def _roles_seeds() -> Iterator[Stage]:
    """Split the slowest seeds, because only a finished stage carries over to another machine."""
    for part in range(1, _ROLES_PARTS + 1):
        name = "seeds-roles" if part == 1 else f"seeds-roles-{part}"
        claim = f"So do simulated primaries and replicas (part {part} of {_ROLES_PARTS})."
        seeds = range(SEEDS * (part - 1) // _ROLES_PARTS, SEEDS * part // _ROLES_PARTS)
        yield replace(_seeds(name, claim, "--roles"), seeds=seeds)


STAGES = (
    Stage(
        "translations",
        "The translations are complete.",
        f"{_PYTHON} tests.clusterctl.language --check --complete",
    ),
    Stage("ci", "Lint, the quick tests and CI's acceptance jobs pass.", ".ci/run"),
    Stage("pythons", "The tests without labs pass on each Python.", "make test-pythons"),
    Stage(
        "drivers",
        "The monitors' quick tests pass with the database drivers, which `make test` lacks.",
        _make("test-long", "-q -m 'not long' tests/reconciler/monitors"),
    ),
    Stage(
        "guards",
        "Each guard has a story that fails without it.",
        f"{_PYTHON} tests.simulation.guards --jobs 2 --write docs/evidence/guards.md",
    ),
    _seeds("seeds", "Simulated clusters keep every invariant under faults."),
    _seeds("seeds-pair", "So do simulated pairs.", "--size 2"),
    *_roles_seeds(),
    Stage(
        "seeds-mirror",
        "A simulated mirror loses no acknowledged write.",
        f'make simulate-mirror SEEDS={SEED}:{{end}} ARGS="--jobs 2"',
    ),
    *_long_tests(),
    Stage(
        "guests",
        "The disk drivers work on Debian's kernel.",
        _make("guest-test", "-q --instafail tests"),
    ),
    Stage("table", "The acceptance table passes.", _make("acceptance", "--table")),
    Stage("table-pair", "It also passes on a pair.", _make("acceptance", "--table --servers 2")),
    *(
        Stage(
            f"faults-{servers}",
            f"An hour of real faults on {servers} servers breaks no promise.",
            _make("faults", f"--servers {servers} --minutes 60 --seed {SEED}"),
        )
        for servers in (2, 3)
    ),
    Stage(
        "faults-mirror",
        "Real mirror engines lose no acknowledged write.",
        _make("mirror-faults", f"--runs 50 --seed {SEED}"),
    ),
    Stage(
        "ageing",
        "Resource use stays within its tolerances in a simulated year.",
        _make("ageing", "--minutes 60"),
        hours=6.0,
    ),
    *_fresh_roots(),
    *(
        Stage(
            f"demo-{origin}",
            f"The demo works from {what}, outside the checkout.",
            f"{_PYTHON} tests.release.installed_demo {origin}",
        )
        for origin, what in (("wheel", "a wheel"), ("git", "a git URL"))
    ),
    Stage("bench", "Outages are measured beside keepalived's.", _make("bench", "--page --runs 3")),
    _bench("pair", "A pair is measured beside Pacemaker."),
    _bench("paf", "PAF is measured beside Pacemaker."),
    _bench("proxies", "HAProxy is measured beside a bare address."),
    _bench("mirror", "The mirror is measured beside a local disk."),
    _bench("pgbench", "PostgreSQL on a mirror is measured beside its own replication."),
)
