"""The monitors `link`, `process-name` and `userspace`."""

import asyncio
import os
import signal
from pathlib import Path

import pytest

from reconciler.probe import link
from tests.support.monitors.watch import Watch


async def test_processes_are_counted_by_name_and_their_end_wakes(
    watch: Watch, tmp_path: Path
) -> None:
    name = f"{os.getpid()}-a-rather-long-name"
    (tmp_path / name).symlink_to("/bin/cat")
    spec = {"type": "process-name", "name": name, "minimum": 2}
    first, second = [
        await asyncio.create_subprocess_exec(tmp_path / name, stdin=asyncio.subprocess.PIPE)
        for _ in range(2)
    ]
    try:
        sample = await watch.comes_to(spec, "ok", "none", user=str(os.getuid()))
        assert sample.changed is not None
        woken = asyncio.ensure_future(sample.changed())
        await watch.sees(spec, "down", "restart", name=name + "r")
        await watch.sees(spec, "down", "restart", user=str(os.getuid() + 1))
        await watch.sees(spec, "degraded", "warn", minimum=1, maximum=1)
        first.send_signal(signal.SIGSTOP)
        assert "1 stopped" in (await watch.comes_to(spec, "down", "restart")).reason
        assert not woken.done()
    finally:
        for process in (first, second):
            process.kill()
            await process.communicate()
    await woken


async def test_a_server_whose_ordinary_processes_stand_still(
    watch: Watch, monkeypatch: pytest.MonkeyPatch
) -> None:
    await watch.sees({"type": "userspace"}, "ok", "none")
    await watch.sees({"type": "link", "interface": "no-such-link"}, "down", "failover")
    monkeypatch.setattr("reconciler.adapters.linux.probes.ANSWER_MARGIN_S", 0.0)
    os.kill(watch.pid, signal.SIGSTOP)
    await watch.sees({"type": "userspace"}, "timeout", "failover", timeout="100ms")


@pytest.mark.parametrize(
    ("files", "settings", "result"),
    [
        ({}, {"speed": 1000, "members": 2}, "ok"),
        ({}, {"speed": 10000}, "degraded"),
        ({"bond0/carrier": "0"}, {}, "down"),
        ({"bond0/operstate": "dormant"}, {}, "down"),
        ({"a/bonding_slave/mii_status": "down"}, {}, "degraded"),
        ({"a/bonding_slave/mii_status": "down"}, {"members": 2}, "down"),
        ({"bond0/bonding/slaves": ""}, {"members": 1}, "misconfigured"),
    ],
)
def test_a_bond_as_sysfs_shows_it(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    files: dict[str, str],
    settings: dict[str, int],
    result: str,
) -> None:
    whole = {"bond0/carrier": "1", "bond0/speed": "2000", "bond0/bonding/slaves": "a b"}
    whole |= {f"{member}/bonding_slave/mii_status": "up" for member in "ab"}
    for name, text in (whole | files).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text + "\n")
    monkeypatch.setattr(link, "INTERFACES", str(tmp_path))
    answer = link.examine({"interface": "bond0", "speed": None, "members": None, **settings})
    assert answer["result"] == result
