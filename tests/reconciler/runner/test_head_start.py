"""What saves time before a start: spare holders, and a holder's word that nothing is left."""

import asyncio
import os
import signal
from dataclasses import replace
from pathlib import Path

import pytest

from reconciler.adapters.linux import spare_holders
from reconciler.adapters.linux.runners import LinuxRunners
from reconciler.ports.driver import PermitExpired
from reconciler.runner import record, tree
from tests.reconciler.runner.processes import marked, until
from tests.reconciler.runner.workloads import NOW, directory, shell, workload
from tests.support.resources.places import permit, permit_for


async def spare(runners: LinuxRunners, mark: str) -> int:
    await runners.warm_up("web", workload(mark, "sleep", "1000"))
    await until(lambda: runners._spares._ready, "the spare is ready")
    (pid,) = tree.below(runners._fork_server._pid or 0)
    return pid


@pytest.mark.parametrize("dies", [False, True])
async def test_a_spare_holds_the_next_start_if_it_lives(
    runners: LinuxRunners, mark: str, dies: bool
) -> None:
    pid = await spare(runners, mark)
    assert not runners.names()
    if dies:
        os.kill(pid, signal.SIGKILL)
    await runners.start("web", workload(mark, "sleep", "1000"), permit())
    assert (runners.recorded()[0].holder.pid != pid) is dies


async def test_a_spare_needs_the_permit_too(runners: LinuxRunners, mark: str) -> None:
    pid = await spare(runners, mark)
    with pytest.raises(PermitExpired):
        await runners.start("web", workload(mark, "sleep", "1000"), permit_for(1))
    await until(lambda: record.identify(pid) is None, "the spare has ended")
    assert not runners.names()


async def test_spares_are_few_and_end_unused(
    runners: LinuxRunners, mark: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(spare_holders, "KEEP_S", 0.0)
    missing = workload(mark, "/no/such/program")
    warming = asyncio.gather(*(runners.warm_up(f"r{number}", missing) for number in range(20)))
    await asyncio.sleep(0)
    assert len(runners._spares._keeping) == spare_holders.MAX_SPARES
    await warming
    await until(lambda: not runners._spares._keeping, "their time is over")
    await until(lambda: not tree.below(runners._fork_server._pid or 0), "they have ended")


async def test_nobody_searches_for_what_the_holder_has_seen_end(
    runners: LinuxRunners, mark: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    place = str(directory(tmp_path))
    await runners.start("web", shell(mark, "setsid sleep 1000 & exit 1"), permit())
    await until(lambda: record.is_emptied(place, runners.recorded()[0]), "the holder says so")
    assert not marked(mark)
    for other in ({"token": "of-the-next-run"}, {"cgroup": place}, {"state": record.RUNNING}):
        assert not record.is_emptied(place, replace(runners.recorded()[0], **other))
    monkeypatch.delattr(tree, "kill_strays")
    await runners.stop("web", 1, NOW)
    assert not runners.names()
