"""The fio jobs that the benchmarks of mirrors share, and what fio reports of them."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

JOBS = {
    "seq": ("--rw=write", "--bs=1M", "--end_fsync=1"),
    "fsync": ("--rw=randwrite", "--bs=4k", "--fsync=1"),
    "depth8": ("--rw=randwrite", "--bs=4k", "--direct=1", "--ioengine=libaio", "--iodepth=8"),
}


def command(job: str, file: str, size_mib: int, seconds: float) -> list[str]:
    """Return the command of a job. `seq` writes its file once, the others for `seconds`."""
    timed = () if job == "seq" else ("--time_based", f"--runtime={seconds * 1000:.0f}ms")
    where = (f"--filename={file}", f"--size={size_mib}M")
    return ["fio", "--name=x", "--output-format=json", *where, *JOBS[job], *timed]


@dataclass(frozen=True, slots=True)
class Result:
    """The number of writes, and how many there were a second. One write of `seq` is one MiB."""

    writes: int
    rate: float

    @classmethod
    def of(cls, output: str) -> Self:
        written = json.loads(output)["jobs"][0]["write"]
        return cls(written["total_ios"], written["iops"])


def in_turn(candidates: Sequence[str], round_number: int) -> list[str]:
    """Return the order of a round. Each round begins with the next candidate."""
    first = round_number % len(candidates)
    return [*candidates[first:], *candidates[:first]]
