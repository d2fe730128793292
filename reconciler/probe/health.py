"""Reads what the kernel and systemd know about the health of this server.

The settings are the fields of the monitor `server-health`. Each check yields its findings, and
raises `OSError` where the server has nothing to read.
"""

import ctypes
import errno
import fnmatch
import glob
import os
import re
import subprocess
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from reconciler.probe.answer import Answer, bad, good
from reconciler.probe.child import NoAnswer, answer_of

SYS = "/sys"
PRESSURE = "/proc/pressure/memory"
MEMORY = "/proc/meminfo"
KERNEL_LOG = "/dev/kmsg"

_DAY_S = 86400
_TIME_ERROR = 5  # what adjtimex returns for a clock that is not synchronised
_TIMEX_BYTES = 512
_SYSTEMD_S = 3.0
_LOW_MEMORY = 0.1
_IMPOSSIBLE_C = 200
_DISK_ERROR = re.compile(
    r"(?:I/O|medium) error,? (?:on )?dev(?:ice)? ([\w-]+)"
    # A healthy disk gives a target error for an optional command that it does not support.
    r"|(?:critical target|device offline|timeout) error, dev ([\w-]+)(?!.*(?:DISCARD|WRITE_[ZS]))"
    r"|(?:EXT4-fs|BTRFS) error \(device ([\w-]+)"
    r"|XFS \(([\w-]+)\): .*(?:[Cc]orruption|I/O [Ee]rror)"
)

Settings = Mapping[str, Any]

_corrected: dict[str, deque[tuple[float, int]]] = {}
"""For each memory controller, when its count of corrected errors changed, and to what."""


async def probe(settings: Settings, timeout_s: float) -> Answer:
    """Run all checks in a child process, because a query about a failing disk can hang."""
    note_corrected_errors()  # a child cannot remember them
    try:
        return await answer_of(repr(settings), lambda: examine(settings), timeout_s * 0.9)
    except NoAnswer:
        return bad("a file system or a sensor does not answer")


def examine(settings: Settings) -> Answer:
    """Run all health checks that are not ignored. The result's output has one line per check."""
    found: dict[str, list[str]] = {"move": [], "warn": []}
    lines, failed = [], []
    for name, reaction in settings["checks"].items():
        if reaction not in found:
            continue
        try:
            findings = list(CHECKS[name](settings))
            said = "; ".join(findings) or "ok"
        except (OSError, ValueError, subprocess.SubprocessError) as error:
            findings, said = [], f"not checked: {error}"
        found[reaction] += findings
        failed += [name.replace("_", "-")] if findings else []
        lines.append(f"{name.replace('_', ' ')}: {said}")
    # A typo in the spec is no reason to move anything, but must be reported.
    present = _directories(settings)
    found["warn"] += [f"{p} does not exist" for p in settings["file_systems"] if p not in present]
    reason, output = "; ".join((*found["move"], *found["warn"]))[:500], "\n".join(lines)
    if found["move"]:
        return bad(reason, output)
    # A new result is a new event, so a standing warning does not hide that of another check.
    warning = {"warning": bool(reason), "result": ",".join(failed)}
    return {**good(reason or "no problems found", output), **warning}


def _directories(settings: Settings) -> list[str]:
    return [
        p for p in settings["file_systems"] if _error_of(p) not in (errno.ENOENT, errno.ENOTDIR)
    ]


def _error_of(path: str) -> int | None:
    try:
        os.stat(path)
    except OSError as error:
        return error.errno
    return None


def _text(path: str) -> str:
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read().strip()


def _number(path: str) -> int:
    """Read a number from a sensor or counter file. Return 0 if the device is absent or asleep."""
    try:
        return int(_text(path))
    except (OSError, ValueError):
        return 0


def _mount_of(path: str) -> tuple[str, list[str]]:
    """Return the source and the options of the file system that holds the path."""
    descriptor = os.open(path, os.O_PATH)
    try:
        number = _text(f"/proc/self/fdinfo/{descriptor}").partition("mnt_id:")[2].split()[0]
    finally:
        os.close(descriptor)
    for line in _text("/proc/self/mountinfo").splitlines():
        if line.startswith(f"{number} "):
            _, source, options = line.partition(" - ")[2].split(" ", 2)
            return source, options.split(",")
    return "", []


def _read_only(settings: Settings) -> Iterator[str]:
    for path in _directories(settings):
        # On newer kernels, ext4 refuses writes after an error without setting the flag.
        stopped = {"emergency_ro", "shutdown"} & set(_mount_of(path)[1])
        if stopped or os.statvfs(path).f_flag & os.ST_RDONLY:
            yield f"{path} is read-only"


def _free_space(settings: Settings) -> Iterator[str]:
    for path in _directories(settings):
        usage = os.statvfs(path)
        if (free := usage.f_bavail * usage.f_frsize) < settings["min_free"]:
            yield f"{path} has only {free // 2**20} MiB free"
        elif usage.f_files and not usage.f_favail:
            yield f"{path} has no inodes left"


def _disk_errors(settings: Settings) -> Iterator[str]:
    """Yield the I/O errors of the disks that this monitor checks.

    Other disks are ignored, because a shared disk correctly rejects every server but its owner.
    """
    window = settings["error_window"]
    logged = _logged_errors(window)
    for path in _directories(settings):
        if _error_of(path) == errno.EIO:
            yield f"{path} answers with an I/O error"
            continue
        for device in sorted(_devices_of(path)):
            noted = _number(f"{SYS}/fs/ext4/{device}/last_error_time")
            if device in logged or time.time() - noted < window:
                yield f"{device}, which holds {path}, had errors"


def _devices_of(path: str) -> set[str]:
    number = os.stat(path).st_dev
    if not os.major(number) and os.path.exists(source := _mount_of(path)[0]):
        number = os.stat(source).st_rdev  # btrfs has device numbers of its own
    return _with_lower(f"{SYS}/dev/block/{os.major(number)}:{os.minor(number)}")


def _with_lower(link: str) -> set[str]:
    """Return the names of a block device and of the devices that it is built on.

    These are the disk of a partition, and the members of LVM and RAID devices.
    """
    place = os.path.realpath(link)
    lower = glob.glob(f"{place}/slaves/*")
    if os.path.exists(f"{place}/partition"):
        lower.append(os.path.dirname(place))
    return {os.path.basename(place)}.union(*map(_with_lower, lower))


def _logged_errors(window_s: float) -> set[str]:
    """Return the devices for which the kernel logged errors in the last `window_s` seconds."""
    since_us = (time.monotonic() - window_s) * 1e6
    return {
        "".join(found.groups(""))
        for line in _kernel_lines()
        if (found := _DISK_ERROR.search(line)) and int(line.split(",")[2]) >= since_us
    }


def _kernel_lines() -> Iterator[str]:
    try:
        descriptor = os.open(KERNEL_LOG, os.O_RDONLY | os.O_NONBLOCK)
    except OSError:
        return  # in a container; the file systems' own counters are left
    try:
        while record := os.read(descriptor, 8192):
            yield from record.decode(errors="replace").splitlines()
    except (BlockingIOError, BrokenPipeError):
        return  # its end, or the kernel overwrote what was to be read next
    finally:
        os.close(descriptor)


def _controllers() -> list[str]:
    return sorted(glob.glob(f"{SYS}/devices/system/edac/mc/mc[0-9]*"))


def note_corrected_errors() -> None:
    """Record each memory controller's count of corrected errors, without accessing hardware.

    The samples of the last 24 hours are kept, plus the last sample before that period.
    """
    now = time.monotonic()
    for place in _controllers():
        counts, count = _corrected.setdefault(place, deque()), _number(f"{place}/ce_count")
        if counts and count < counts[-1][1]:
            counts.clear()  # somebody has reset the counter
        if not counts or count != counts[-1][1]:
            counts.append((now, count))
        while len(counts) > 1 and counts[1][0] < now - _DAY_S:
            counts.popleft()


def _corrected_before(place: str, count: int) -> int:
    """Return a memory controller's count of corrected errors as it was a day ago.

    If no sample is that old, the oldest known count is returned.
    """
    return _corrected[place][0][1] if place in _corrected else count


def _ecc(settings: Settings) -> Iterator[str]:
    if not (controllers := _controllers()):
        raise OSError("no memory controller provides error counters")
    for place in controllers:
        name = f"memory controller {os.path.basename(place)}"
        days = max(1.0, _number(f"{place}/seconds_since_reset") / _DAY_S)
        if count := _number(f"{place}/ue_count"):
            yield f"{name} has uncorrected errors: {count}"
        elif (count := _number(f"{place}/ce_count")) / days > settings["max_corrected_errors"]:
            yield f"{name} has corrected {count} errors"
        elif (recent := count - _corrected_before(place, count)) > settings["max_corrected_errors"]:
            yield f"{name} has corrected {recent} errors"


def _thermal(settings: Settings) -> Iterator[str]:
    sensors = {
        limit.removesuffix("crit") + "input": _number(limit)
        for limit in glob.glob(f"{SYS}/class/hwmon/*/temp*_crit")
    }
    for kind in glob.glob(f"{SYS}/class/thermal/*/trip_point_*_type"):
        if _text(kind) == "critical":
            sensors[f"{os.path.dirname(kind)}/temp"] = _number(kind.removesuffix("type") + "temp")
    if not sensors:
        raise OSError("no sensor defines a critical temperature")
    for sensor, critical in sorted(sensors.items()):
        name = _sensor_name(sensor)
        if any(fnmatch.fnmatchcase(name, pattern) for pattern in settings["ignore_sensors"]):
            continue
        now, limit = _number(sensor), critical - settings["thermal_margin"] * 1000
        if _IMPOSSIBLE_C * 1000 > now >= limit > 0:
            yield f"{name} is at {now // 1000} C, critical is {critical // 1000} C"


def _sensor_name(sensor: str) -> str:
    """Return a stable name for a sensor, taken from its chip or its thermal zone type.

    The kernel's sensor numbers are not used, because they change between boots.
    """
    folder, file = os.path.split(sensor)
    for label in ("name", "type"):
        with suppress(OSError):
            return f"{_text(f'{folder}/{label}')}/{file}"
    return f"{os.path.basename(folder)}/{file}"


def _memory_pressure(settings: Settings) -> Iterator[str]:
    found = re.search(r"^full .*avg60=([\d.]+)", _text(PRESSURE), re.MULTILINE)
    if found and float(found[1]) > settings["max_memory_stall"] and _is_memory_low():
        yield f"all programs waited for memory in {float(found[1]):.0f} % of the last minute"


def _is_memory_low() -> bool:
    """Return whether the whole server is short of memory.

    Pressure alone is not enough: on an idle server, a single job at its cgroup's limit counts as
    all programs waiting.
    """
    sizes = dict(re.findall(r"^(MemTotal|MemAvailable): +(\d+)", _text(MEMORY), re.MULTILINE))
    return int(sizes["MemAvailable"]) < int(sizes["MemTotal"]) * _LOW_MEMORY


def _time(_settings: Settings) -> Iterator[str]:
    # A structure of zeros asks for no change.
    state = ctypes.CDLL(None, use_errno=True).adjtimex(ctypes.create_string_buffer(_TIMEX_BYTES))
    if state < 0:
        raise OSError(os.strerror(ctypes.get_errno()))
    if state == _TIME_ERROR:
        yield "the clock is not synchronised"


def _failed_units(settings: Settings) -> Iterator[str]:
    if not os.path.isdir("/run/systemd/system"):
        raise OSError("systemd is not running")
    command = ["systemctl", "list-units", "--state=failed", "--plain", "--no-legend", "--full"]
    said = subprocess.check_output(command, text=True, timeout=_SYSTEMD_S)
    for unit in (line.split()[0] for line in said.splitlines() if line.strip()):
        names = (unit, unit.removesuffix(".service"))
        if any(fnmatch.filter(names, pattern) for pattern in settings["units"]):
            yield f"{unit} has failed"


CHECKS: Mapping[str, Callable[[Settings], Iterator[str]]] = {
    "disk_errors": _disk_errors,
    "read_only": _read_only,
    "free_space": _free_space,
    "ecc": _ecc,
    "thermal": _thermal,
    "memory_pressure": _memory_pressure,
    "time": _time,
    "failed_units": _failed_units,
}
