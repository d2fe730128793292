"""`lab power SERVER on` boots a server that is off, has crashed, or is just powering off."""

import os
from types import SimpleNamespace

import pytest

from clusterctl.app import run
from clusterctl.cli.commands import lab as commands
from clusterctl.lab import inside, kernel, power, switch

RUNNING = power.Power(on=True, init=os.getpid(), start=kernel.process_start(os.getpid()))
CRASHED, OFF = power.Power(on=True), power.Power()


@pytest.mark.parametrize(
    ("seen", "then", "boots"),
    [(OFF, OFF, 1), (CRASHED, CRASHED, 1), (CRASHED, OFF, 1), (RUNNING, RUNNING, 0)],
    ids=["off", "crashed", "powering-off", "running"],
)
def test_the_server_runs_afterwards(seen, then, boots, tmp_path, monkeypatch, capsys) -> None:
    """The state can change between the command's first look and its first action."""
    node, changes, started = SimpleNamespace(name="n1"), [then], []
    lab = SimpleNamespace(
        server=lambda _: node, node_directory=lambda _: tmp_path, boots_systemd=lambda _: False
    )

    def act(_lab, _nodes, action: str) -> None:
        if changes:
            power.write(tmp_path, changes.pop())
        getattr(switch, action)(lab, node)

    def boot(*_) -> None:
        started.append(node)
        power.write(tmp_path, RUNNING)

    monkeypatch.setattr(commands, "_lab", lambda _: lab)
    monkeypatch.setattr(inside, "_switch", act)
    monkeypatch.setattr(switch, "stop", lambda *_: None)
    monkeypatch.setattr(switch, "_start_board", boot)
    power.write(tmp_path, seen)
    assert run(["lab", "power", "n1", "on"]) == 0
    assert (capsys.readouterr().out, len(started)) == ("n1 is on\n", boots)
