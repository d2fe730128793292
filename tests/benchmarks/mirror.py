"""Mirrored disks beside their base line, an ext4 on a loop device with direct I/O on a local file.

Two real engines on this machine (`tests.support.mirror.pair`), so both copies share its processors
and its disk; large writes are measured once more with a disk for each (`own_disks`). fio measures
base line and mirror by turns, and with them what explains a miss: two base lines at once, and an
engine without its other side. Needs root, /dev/fuse and fio.
"""

import os
import shutil
import signal
import statistics
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.benchmarks import fio, machine, own_disks
from tests.support.mirror.pair import Side, pair, reaped, run, usable

SIZE = 1 << 30
COPIED = 256 << 20
DEADLINE_S = 60.0
QUIET_S = 1.0
SAMPLES = 100
SECONDS = 4.0
FILE_MIB = {"seq": 400, "fsync": 64, "depth8": 256}
Run = dict[str, Any]


def measure(runs: int) -> Iterator[Run]:
    """Raises `RuntimeError` where mirrors or fio can't run."""
    problem = usable() or (None if shutil.which("fio") else "fio is not installed")
    if problem is not None:
        raise RuntimeError(f"the mirror's benchmark can't run: {problem}")
    with ExitStack() as stack:
        base = stack.enter_context(_base_line())
        sync = stack.enter_context(_mirror(asynchronous=False))
        far = stack.enter_context(_mirror(asynchronous=True))
        alone = stack.enter_context(_mirror(asynchronous=False))
        alone[1].kill()
        candidates = {
            "base": Candidate([base]),
            "twice": Candidate([base, stack.enter_context(_base_line())]),
            "alone": Candidate([alone[0].mount], alone[:1]),
            "sync": Candidate([sync[0].mount], sync),
            "async": Candidate([far[0].mount], far),
        }
        for number in range(runs):
            for found in _throughput(candidates, number):
                yield {"run": number, "load": machine.load(), **found}
        disk_mib = candidates["base"].measure("seq").rate
        for number in range(runs):
            for found in _failures(*sync, disk_mib):
                yield {"run": number, "load": machine.load(), **found}
        most = max(_peak_mib(side) for side in (*sync, *far))
        yield {"benchmark": "mirror-memory", "value": most}
    if own_disks.possible():
        for mode in ("sync", "async"):
            yield from _on_own_disks(mode, runs, own_disks.rate_beside(disk_mib))


# -- places --------------------------------------------------------------------------------------


@contextmanager
def _directory() -> Iterator[Path]:
    directory = Path(tempfile.mkdtemp(prefix="clusterctl-bench-"))
    try:
        with reaped(directory):
            yield directory
    finally:
        shutil.rmtree(directory, ignore_errors=True)


@contextmanager
def _base_line(below: str | None = None) -> Iterator[Path]:
    """`below`: the device to use, instead of a file."""
    with _directory() as directory:
        image, mount = directory / "image", directory / "mnt"
        mount.mkdir()
        if below is None:
            image.touch()
            os.truncate(image, SIZE)
        source = below or str(image)
        loop = run("losetup", "-f", "--show", "--direct-io=on", source).strip()
        run("mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=0,lazy_journal_init=0", loop)
        run("mount", loop, str(mount))
        try:
            yield mount
        finally:
            run("umount", str(mount))
            run("losetup", "-d", loop)


@contextmanager
def _mirror(
    *, asynchronous: bool, devices: tuple[str, str] | None = None
) -> Iterator[tuple[Side, Side]]:
    options: dict[str, Any] = {"size": SIZE, "asynchronous": asynchronous, "devices": devices}
    with _directory() as directory, pair(directory, **options) as sides:
        serving = sides[0]
        serving.promote()
        serving.wait(stage="both")
        serving.attach(make=True)
        yield sides
        serving.detach()


# -- throughput ----------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Speed:
    """Writes a second, and the microseconds of processor time that the engines spent on each."""

    rate: float
    user_us: float = 0.0
    kernel_us: float = 0.0


@dataclass(frozen=True, slots=True)
class Candidate:
    """File systems that are written at the same time, and the engines below them, if any."""

    mounts: Sequence[Path]
    engines: Sequence[Side] = ()

    def measure(self, job: str) -> Speed:
        """Run the job on all file systems. The slowest counts, as it would in a mirror."""
        if self.engines:
            self.engines[0].wait(stage="both" if len(self.engines) == 2 else "alone")
        before = self._processor_us()
        with ThreadPoolExecutor() as pool:
            results = list(pool.map(lambda mount: _fio(mount, job), self.mounts))
        slowest = min(results, key=lambda result: result.rate)
        spent = zip(before, self._processor_us(), strict=True)
        return Speed(slowest.rate, *((last - first) / slowest.writes for first, last in spent))

    def _processor_us(self) -> tuple[float, float]:
        user = kernel = 0
        for side in self.engines:
            assert side.process is not None
            fields = Path(f"/proc/{side.process.pid}/stat").read_text().rpartition(")")[2].split()
            user, kernel = user + int(fields[11]), kernel + int(fields[12])
        return user * 1e6 / machine.TICKS, kernel * 1e6 / machine.TICKS


def _throughput(candidates: dict[str, Candidate], number: int) -> Iterator[Run]:
    for job in fio.JOBS:
        modes = ("sync", "async") if job == "seq" else ("sync",)
        names = fio.in_turn(["twice", "base", *modes, "alone"], number)
        speeds = {name: candidates[name].measure(job) for name in names}
        for mode in modes:
            plain, mirrored = speeds["base"].rate, speeds[mode].rate
            yield {
                "benchmark": f"mirror-{mode}-{job}",
                "value": round(mirrored) if job == "depth8" else round(mirrored / plain, 2),
                "base": round(plain),
                "mirror": round(mirrored),
                "stage": candidates[mode].engines[0].status()["stage"],
                "because": because(speeds, mode),
            }


def because(speeds: dict[str, Speed], mode: str) -> str:
    """Say what the shared disk, the hand-over to an engine, and Python cost in one round."""
    base, mirror = speeds["base"].rate, speeds[mode]
    return (
        f"The local disk took {base:.0f} writes a second. Of that, two plain writers on this "
        f"machine's one disk got {speeds['twice'].rate / base:.2f} each, an engine without its "
        f"other side {speeds['alone'].rate / base:.2f}, the mirror {mirror.rate / base:.2f}. "
        f"It finished a write every {1e6 / mirror.rate:.0f} us, for which both engines together "
        f"spent {mirror.user_us:.0f} us in Python and {mirror.kernel_us:.0f} us in the kernel."
    )


def _on_own_disks(mode: str, runs: int, rate: int) -> Iterator[Run]:
    """Large writes; base line and both sides have a disk each."""
    with ExitStack() as stack:
        directory = stack.enter_context(_directory())
        one, two, three = (
            stack.enter_context(own_disks.disk(directory / name, SIZE, rate)) for name in "abc"
        )
        base = stack.enter_context(_base_line(one))
        far = mode == "async"
        sides = stack.enter_context(_mirror(asynchronous=far, devices=(two, three)))
        for number in range(runs):
            plain = _fio(base, "seq").rate
            mirrored = Candidate([sides[0].mount], sides).measure("seq").rate
            yield {
                "benchmark": f"mirror-{mode}-seq-own-disks",
                "run": number,
                "load": machine.load(),
                "value": round(mirrored / plain, 2),
                "base": round(plain),
                "mirror": round(mirrored),
                "stage": sides[0].status()["stage"],
            }


def _fio(where: Path, job: str) -> fio.Result:
    output = run(*fio.command(job, f"{where}/{job}", FILE_MIB[job], SECONDS))
    (where / job).unlink()
    os.sync()
    return fio.Result.of(output)


# -- failures ------------------------------------------------------------------------------------


class Writer:
    """A program that writes and syncs 4 KiB without a pause; (begin, end) of each."""

    def __init__(self, side: Side) -> None:
        self.done: list[tuple[float, float]] = []
        self._file = side.mount / "foreground"
        self._over = False
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        handle, number = os.open(self._file, os.O_CREAT | os.O_RDWR), 0
        try:
            while not self._over:
                began = time.monotonic()
                os.pwrite(handle, os.urandom(4096), 4096 * (number % 64))
                os.fsync(handle)
                self.done.append((began, time.monotonic()))
                number += 1
        finally:
            os.close(handle)

    def wait(self, count: int, since: float = 0.0) -> list[float]:
        """Milliseconds of each that began after `since`, once there are so many."""
        end = time.monotonic() + DEADLINE_S
        while True:
            found = [(last - first) * 1000 for first, last in self.done if first >= since]
            if len(found) >= count:
                return found
            if time.monotonic() > end:
                raise TimeoutError(f"only {len(found)} of {count} writes were answered")
            time.sleep(0.01)

    def end(self) -> None:
        self._over = True
        self._thread.join(DEADLINE_S)


def _failures(a: Side, b: Side, disk_mib: float) -> Iterator[Run]:
    a.wait(stage="both")
    yield _death(a, b)
    yield from _resync(a, b, disk_mib)
    yield _silence(a, b)


def _death(a: Side, b: Side) -> Run:
    """Until the first write is answered after the other side's engine died."""
    writer = Writer(a)
    before = writer.wait(SAMPLES)
    assert b.process is not None
    at = time.monotonic()
    b.process.send_signal(signal.SIGKILL)
    a.wait(stage="alone")
    writer.wait(1, time.monotonic())
    writer.end()
    b.kill()
    # one that was answered before the engine noticed says nothing: the longest does
    longest = max(last - max(first, at) for first, last in writer.done if last >= at)
    return {
        "benchmark": "mirror-peer-dies",
        "value": round(longest * 1000, 1),
        "because": f"Without any fault, a write took up to {max(before):.1f} ms.",
    }


def _resync(a: Side, b: Side, disk_mib: float) -> Iterator[Run]:
    """The copy of `COPIED` bytes while somebody writes and syncs."""
    with (a.mount / "much").open("wb") as file:
        for _ in range(COPIED >> 20):
            file.write(os.urandom(1 << 20))
        os.fsync(file.fileno())
    writer = Writer(a)
    before = statistics.fmean(writer.wait(SAMPLES))
    began = time.monotonic()
    b.start()
    rates = []
    while (found := a.status())["stage"] == "alone":
        if found.get("rate"):
            rates.append((found["copied"], time.monotonic(), found["rate"]))
        time.sleep(0.01)
    during = [(last - first) * 1000 for first, last in writer.done if first >= began]
    writer.end()
    a.wait(stage="both")
    yield {
        "benchmark": "mirror-resync",
        "value": round(rates[-1][2] / (1 << 20)) if rates else 0,
        "copied_mib": rates[-1][0] >> 20 if rates else 0,
        "because": "The copy reads and writes this machine's one disk, which took "
        f"{disk_mib:.0f} MiB/s from a plain writer.",
    }
    yield {
        "benchmark": "mirror-resync-latency",
        "value": round(statistics.fmean(during) / before, 1),
        "before_ms": round(before, 2),
        "longest_ms": round(max(during), 1),
    }


def _silence(a: Side, b: Side) -> Run:
    """The longest write after the other side stopped to answer, in seconds; `next` is the second
    longest: it happens once."""
    writer = Writer(a)
    writer.wait(SAMPLES)
    assert b.process is not None
    at = time.monotonic()
    b.process.send_signal(signal.SIGSTOP)
    a.wait(stage="alone")
    writer.wait(SAMPLES, time.monotonic())
    writer.end()
    b.process.send_signal(signal.SIGCONT)
    times = sorted(last - first for first, last in writer.done if last >= at)
    a.wait(stage="both")
    return {
        "benchmark": "mirror-peer-silent",
        "value": round(times[-1], 2),
        "next": round(times[-2], 2),
    }


def _peak_mib(side: Side) -> float:
    assert side.process is not None
    status = Path(f"/proc/{side.process.pid}/status").read_text()
    line = next(line for line in status.splitlines() if line.startswith("VmHWM"))
    return round(int(line.split()[1]) / 1024, 1)
