"""`status` through the status service says what the command says, and never depends on it."""

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from clusterctl import app
from clusterctl.quick_status import client
from reconciler import json_lines
from tests.support.lab.lab_under_test import eventually

Service = tuple[str, "subprocess.Popen[bytes]"]


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    """A service whose context file is missing, after one that was killed and left its socket."""
    path = str(tmp_path_factory.mktemp("status") / "socket")
    with socket.socket(socket.AF_UNIX) as left:
        left.bind(path)

    def listens() -> bool:
        with socket.socket(socket.AF_UNIX) as link:
            return link.connect_ex(path) == 0

    argv = [sys.executable, "-m", "clusterctl.quick_status.service", path]
    with subprocess.Popen(
        argv, env={**os.environ, "CLUSTERCTL_CONTEXT": f"{path}.yaml"}
    ) as process:
        try:
            eventually(listens, "the service listens")
            yield path, process
        finally:
            process.kill()


@pytest.fixture(autouse=True)
def _patient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "ACCEPT_S", 30.0)
    for name in client.CHOOSING_VARIABLES:
        monkeypatch.delenv(name, raising=False)


@pytest.mark.parametrize("argv", [["status"], ["status", "--check"], ["status", "-o"]])
def test_the_answer_is_that_of_the_command(
    service: Service, argv: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    status = app.run(["--context", f"{service[0]}.yaml", *argv])
    assert client.ask(argv, service[0]) == (status, *capsys.readouterr())


def test_only_its_own_user_may_ask(service: Service) -> None:
    assert Path(service[0]).stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("argv", [["version"], ["status", "-w"], ["status", "--cluster", "x"], 7])
def test_the_service_runs_nothing_else(service: Service, argv: object) -> None:
    variables = dict.fromkeys(client.TERMINAL_VARIABLES)
    request = {"argv": argv, "terminal": False, "encoding": "utf-8", "variables": variables}
    with socket.socket(socket.AF_UNIX) as link, link.makefile("rb") as lines:
        link.connect(service[0])
        lines.readline()
        link.sendall(json_lines.encode(request))
        assert lines.read() == b""


def test_another_cluster_is_asked_directly(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CLUSTERCTL_CLUSTER", "other")
    assert client.ask(["status"], service[0]) is None


def test_every_variable_of_the_program_is_passed_on_or_avoids_the_service() -> None:
    variables = {option.envvar for option in app.cli.params if option.envvar}
    assert variables <= {*client.CHOOSING_VARIABLES, *client.TERMINAL_VARIABLES}


def test_a_service_from_before_an_upgrade_is_not_used(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "installation", lambda: "newer")
    assert client.ask(["status"], service[0]) is None


def test_a_service_that_hangs_or_is_missing_is_not_waited_for(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    path, process = service
    monkeypatch.setattr(client, "ACCEPT_S", 0.01)
    process.send_signal(signal.SIGSTOP)
    os.waitpid(process.pid, os.WUNTRACED)
    try:
        assert client.ask(["status"], path) is None
    finally:
        process.send_signal(signal.SIGCONT)
    assert client.ask(["status"], f"{path}.none") is None


def test_the_script_imports_nothing_slow_before_it_asks() -> None:
    code = "import sys, clusterctl.__main__; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert not {"asyncio", "click", "pydantic", "specs"}.intersection(loaded)
