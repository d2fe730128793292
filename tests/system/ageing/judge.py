"""Decides whether a measured quantity has levelled off. Pure: samples in, verdicts out.

There is one sample for each simulated day, and each day does the same work. So growth is compared
with work, and never with time.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

FEWEST_DAYS = 10


@dataclass(frozen=True, slots=True)
class Level:
    """The late samples may exceed the middle ones by `slack`, plus `share` of the middle ones.

    `daily` is growth that is known and documented. `fills_in` is the number of days that a bounded
    history needs to fill; a run whose middle comes earlier cannot judge it.
    """

    slack: float
    share: float = 0.0
    daily: float = 0.0
    fills_in: int = 0


@dataclass(frozen=True, slots=True)
class AsAtFirst:
    """The late samples may be `factor` times the early ones."""

    factor: float


@dataclass(frozen=True, slots=True)
class Ceiling:
    """A history whose bound a run may not reach. No sample may exceed `most` + `daily` * days."""

    most: float
    daily: float = 0.0


@dataclass(frozen=True, slots=True)
class Unchanged:
    """All samples are equal. A process that is replaced would hide its leaks."""


@dataclass(frozen=True, slots=True)
class Shown:
    """Reported, but not judged."""


Rule = Level | AsAtFirst | Ceiling | Unchanged | Shown


@dataclass(frozen=True, slots=True)
class Verdict:
    """`passed` is None if the run was too short to tell."""

    name: str
    early: float
    middle: float
    late: float
    limit: float | None
    passed: bool | None


def days_before_middle(days: int) -> int:
    return days * 2 // 5


def floors(values: Sequence[float]) -> tuple[float, float, float]:
    """Return the least value of the first, the middle and the last fifth.

    Garbage, work in progress and a busy machine only ever add to a sample. A leak raises the floor.
    """
    size, middle = len(values) // 5, days_before_middle(len(values))
    return min(values[:size]), min(values[middle : middle + size]), min(values[-size:])


def judge(name: str, values: Sequence[float], rule: Rule) -> Verdict:
    """Raises `ValueError` if there are too few samples to tell."""
    if len(values) < FEWEST_DAYS:
        raise ValueError(f"{name} has {len(values)} samples; at least {FEWEST_DAYS} are needed")
    early, middle, late = floors(values)
    limit: float | None = None
    passed: bool | None
    match rule:
        case Level(fills_in=days) if days_before_middle(len(values)) < days:
            passed = None
        case Level(slack, share, daily):
            limit = middle * (1 + share) + slack + daily * len(values) * 2 / 5
            passed = late <= limit
        case AsAtFirst(factor):
            limit = early * factor
            passed = late <= limit
        case Ceiling(most, daily):
            limit = most + daily * len(values)
            passed = all(value <= most + daily * day for day, value in enumerate(values, 1))
        case Unchanged():
            passed = len(set(values)) == 1
        case Shown():
            passed = True
    return Verdict(name, early, middle, late, limit, passed)


def verdicts(days: Sequence[Mapping[str, float]], rules: Mapping[str, Rule]) -> Iterator[Verdict]:
    """Judge each quantity, named `KIND: SUBJECT`, by the rule for its name, or else for its kind.

    A quantity that is missing on a day counts as zero, so one that appears late is judged too.
    Raises `KeyError` for a quantity without a rule, and `ValueError` for a rule without a quantity.
    """
    names = sorted({name for day in days for name in day})
    kinds = {name: name.partition(":")[0] for name in names}
    if unused := rules.keys() - {*names, *kinds.values()}:
        raise ValueError(f"never measured: {', '.join(sorted(unused))}")
    for name in names:
        rule = rules[name] if name in rules else rules[kinds[name]]
        yield judge(name, [day.get(name, 0) for day in days], rule)
