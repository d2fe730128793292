"""A command for a lab server never runs on the machine itself, where it could be a `reboot`."""

import os
import subprocess
from dataclasses import replace
from pathlib import Path

from clusterctl.lab import inside, kernel, plan, power
from tests.support.lab.lab_under_test import needs_lab

pytestmark = needs_lab


def test_a_command_runs_nowhere_when_its_server_has_just_ended(tmp_path: Path) -> None:
    lab = plan.Plan(
        directory=tmp_path,
        name="demo",
        index=0,
        python="python3",
        source=tmp_path,
        cgroup_root=tmp_path,
        programs=(),
        visible=(),
        nodes=plan.make_nodes(0, 1),
    )
    node = lab.server("n1")
    directory = lab.node_directory(node.name)
    directory.mkdir(parents=True)
    argv = ("unshare", "--pid", "--fork", "--kill-child", "sh", "-c", "echo; exec sleep 60")
    with subprocess.Popen(argv, stdout=subprocess.PIPE) as outer:
        assert outer.stdout is not None
        outer.stdout.readline()
        (init,) = Path(f"/proc/{outer.pid}/task/{outer.pid}/children").read_text().split()
        state = power.Power(on=True, init=int(init), start=kernel.process_start(int(init)) or 0)
        power.write(directory, state)
        space = inside.pid_namespace(lab, node)
        outer.kill()
        outer.wait()
    # its pid belongs to a process of this machine by now: to this test
    mine = replace(state, init=os.getpid(), start=kernel.process_start(os.getpid()) or 0)
    power.write(directory, mine)
    entered = inside.argv_on(lab, node, ["true"], space)
    assert subprocess.run(entered, pass_fds=(space,), check=False).returncode != 0
