"""The own engine beside DRBD in two guests, as ratios to a local disk of the same guest.

Each engine has a synchronous and an asynchronous mirror, on virtio disks of their own. fio runs a
job on all candidates in turn, so that the machine's load hits them alike. No agent runs. So nobody
lets a mirror go on without its other side: it would hang and fail the run, not look fast.
"""

import shutil
import statistics
import tempfile
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from clusterctl.text.table import table
from reconciler.drbd import resource_file
from reconciler.mirror.settings import Settings
from tests.benchmarks import fio, machine, report
from tests.support.guests.guest import Guest, blank_disk, has_kvm, why_not

SIZE = 64 << 20
FILE_MIB = 32
SECONDS = 1.5
PEER_TIMEOUT_S = 30.0
BUILD_LIMIT_S = 300.0
PORTS = {"own-sync": 7788, "drbd-sync": 7789, "own-async": 7790, "drbd-async": 7791}
DISKS = ("own.meta", "drbd-sync.meta", "drbd-async.meta", "local", *PORTS)
DEVICES = {name: f"/dev/vd{chr(ord('a') + number)}" for number, name in enumerate(DISKS)}
PREPARE = f"""\
# Disks this small would get blocks of 1 KiB, and inode tables would be written amid the runs.
sed -i '/blocksize = 1024/d; /^.defaults/a lazy_itable_init = false' /etc/mke2fs.conf
ip link set eth0 mtu 9000
modprobe -a fuse drbd
echo benchmark >/run/key
echo 'global {{ usage-count no; }} include "/run/*.res";' >/etc/drbd.conf
mkfs.ext4 -q {DEVICES["own.meta"]}
mount {DEVICES["own.meta"]} /mnt
"""
TITLES = {"seq": "1 MiB sequential", "fsync": "4 KiB + fsync", "depth8": "4 KiB, depth 8"}


def measure(runs: int) -> Iterator[dict[str, Any]]:
    """Yield one run for each round, job and mirror. Raises `RuntimeError` and `GuestError`."""
    if problem := why_not() or ("" if shutil.which("fio") else "fio is not installed"):
        raise RuntimeError(f"the engines cannot be compared: {problem}")
    with _serving_guest() as guest:
        for number in range(runs):
            for job in fio.JOBS:
                names = fio.in_turn(["local", *PORTS], number)
                rates = {name: _rate(guest, name, job) for name in names}
                for name in PORTS:
                    yield {
                        "benchmark": f"engine-{job}-{name}",
                        "run": number,
                        "load": machine.load(),
                        "value": round(rates[name] / rates["local"], 3),
                        "base": round(rates["local"], 1),
                        "guests": "KVM" if has_kvm() else "emulated",
                    }


def side_by_side(runs: Sequence[report.Run]) -> list[str]:
    """Return a table with a row for each job: median (minimum-maximum) of each mirror's ratios."""
    runs = [run for run in runs if run["benchmark"].startswith("engine-")]
    rows = []
    for job, title in TITLES.items():
        cells = [[r for r in runs if r["benchmark"] == f"engine-{job}-{name}"] for name in PORTS]
        if all(cells):
            local = statistics.median(run["base"] for run in cells[0])
            rows.append((title, f"{local:.0f}/s", *map(_spread, cells)))
    if not rows:
        return []
    heads = (f"writes in {runs[0]['guests']} guests", "local", *PORTS)
    return table([head.upper() for head in heads], rows)


def _spread(runs: Sequence[report.Run]) -> str:
    values = [run["value"] for run in runs]
    return f"{statistics.median(values):.2f} ({min(values):.2f}-{max(values):.2f})"


def _rate(guest: Guest, name: str, job: str) -> float:
    output = guest.run(*fio.command(job, f"/run/{name}/mnt/file", FILE_MIB, SECONDS))
    # What an asynchronous mirror still has to send must not slow down the next candidate.
    guest.until("sent everything", _has_sent_all)
    return fio.Result.of(output).rate


def _has_sent_all(guest: Guest) -> bool:
    queues = [line.split()[4] for line in guest.run("cat", "/proc/net/tcp").splitlines()[1:]]
    return all(int(queue.partition(":")[0], 16) < 4096 for queue in queues)


@contextmanager
def _serving_guest() -> Iterator[Guest]:
    """Yield the first of two guests, with each candidate in sync and mounted on /run/NAME/mnt."""
    with tempfile.TemporaryDirectory(prefix="guests-") as folder, ExitStack() as stack:
        first, second = (stack.enter_context(_guest(Path(folder), number)) for number in (1, 2))
        with ThreadPoolExecutor() as pool:
            list(pool.map(_start_engines, (first, second), (second, first), ("serve", "follow")))
        _mount(first, "local", DEVICES["local"])
        for name in ("drbd-sync", "drbd-async"):
            first.run("drbdsetup", "wait-connect", str(PORTS[name]))
            first.shell(f"drbdadm new-current-uuid --clear-bitmap {name}; drbdadm primary {name}")
            _mount(first, name, resource_file.device_of(PORTS[name]))
        if (state := first.run("cat", "/proc/drbd")).count("ds:UpToDate/UpToDate") != 2:
            raise RuntimeError(f"DRBD is not in sync: {state}")
        for name in ("local", *PORTS):
            _rate(first, name, "seq")  # loads fio, and allocates the file that all jobs overwrite
        yield first


def _guest(folder: Path, number: int) -> Guest:
    return Guest(folder, number, [blank_disk(folder / f"n{number}.{d}", SIZE) for d in DISKS])


def _mount(guest: Guest, name: str, device: str) -> None:
    guest.shell(f"mkfs.ext4 -q {device}; mount --mkdir {device} /run/{name}/mnt")


def _start_engines(guest: Guest, peer: Guest, role: str) -> None:
    guest.wait().shell(PREPARE)
    files = []
    for mode in ("sync", "async"):
        own, drbd = f"own-{mode}", f"drbd-{mode}"
        files.append(f"/run/{own}.json")
        guest.run("tee", files[-1], stdin=_own_settings(own, guest, peer))
        guest.run("tee", f"/run/{drbd}.res", stdin=_drbd_settings(drbd, guest, peer))
    guest.shell("drbdadm create-md --force all; drbdadm up all")
    guest.python("tests.system.guests.own_engine", role, *files, timeout_s=BUILD_LIMIT_S)


def _own_settings(name: str, guest: Guest, peer: Guest) -> str:
    return Settings(
        resource=name,
        server=guest.name,
        peer=peer.name,
        data=DEVICES[name],
        metadata=f"/mnt/{name}",
        history=f"/mnt/{name}.history",
        size=SIZE,
        directory=f"/run/{name}",
        boot="this-boot",
        port=PORTS[name],
        listen=(guest.address,),
        peers=(peer.address,),
        key_file="/run/key",
        asynchronous=name.endswith("-async"),
        timeout_s=PEER_TIMEOUT_S,
    ).to_json()


def _drbd_settings(name: str, guest: Guest, peer: Guest) -> str:
    wanted = resource_file.Wanted(
        name=name,
        local=guest.name,
        peer=peer.name,
        first=guest.name < peer.name,
        disk=DEVICES[name],
        metadata=DEVICES[f"{name}.meta"],
        size=SIZE,
        port=PORTS[name],
        address=guest.address,
        peer_address=peer.address,
        secret="benchmark",
        alone="/run/alone",
        split="/run/split",
        asynchronous=name.endswith("-async"),
        timeout_s=PEER_TIMEOUT_S,
    )
    return resource_file.render(wanted)
