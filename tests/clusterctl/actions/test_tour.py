"""A working day in a real lab. With WRITE_TOUR=1 its transcript becomes docs/start/tour.md."""

import os
import re
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.actions.typed import ctl, events, owners, until_well
from tests.support.lab.lab_under_test import SOURCE, LabUnderTest, eventually, needs_lab

pytestmark = [pytest.mark.timeout(900), *needs_lab, pytest.mark.long]

PAGE = SOURCE / "docs/start/tour.md"
ASK = "clusterctl lab exec client -- curl -s http://10.77.2.100:8080"
OPENING = """\
# A working day

Three servers run a web server like that of [example 01](../../examples/01-web/README.md), and a
syncer [follows](../guides/gitops.md) the branch `main`. This is the transcript of a run in a
[lab](lab.md), with the names of its folder and its machine replaced. Times in it are no benchmark.
To write it again:
`WRITE_TOUR=1 make test-long ARGS=tests/clusterctl/actions/test_tour.py`.
"""


class Day:
    """A terminal that keeps what was typed and printed."""

    def __init__(self, home: Path) -> None:
        self.home = self.directory = home
        self._sections: list[tuple[str, list[str]]] = []
        self.environment = {
            **os.environ,
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "PYTHONPATH": str(SOURCE),
            "PYTHONUNBUFFERED": "1",
            "LANG": "C.UTF-8",
            "HOME": str(home),
            "SUDO_USER": "ann",
            "CLUSTERCTL_TIMEOUT": "15s",
        }

    def run(self, line: str, code: int = 0) -> str:
        done = subprocess.run(
            ["sh", "-ec", f"exec 2>&1; {line}"],
            cwd=self.directory,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=600,
            check=False,
        )
        print(f"$ {line}\n{done.stdout}", flush=True)
        assert done.returncode == code
        return done.stdout

    def section(self, title: str, text: str) -> None:
        self._sections.append((f"## {title}\n\n{text}", []))

    def type(self, line: str, code: int = 0) -> str:
        output = self.run(line, code)
        self._sections[-1][1].append(f"$ {line}\n{output}")
        return output

    def page(self) -> str:
        parts = (f"{head}\n\n```console\n{''.join(typed)}```\n" for head, typed in self._sections)
        text = "\n".join((OPENING, *parts)).replace(str(self.home), "/home/ann")
        return re.sub(rf"(@| on ){re.escape(socket.gethostname())}\b", r"\1desk", text)


@pytest.fixture
def day(tmp_path: Path) -> Iterator[Day]:
    with LabUnderTest.running(tmp_path / "lab", shown=[("events", "--severe")]):
        made = Day(tmp_path)
        (tmp_path / ".gitconfig").write_text("[user]\nname = Ann\nemail = ann@example.com\n")
        made.run("git init -q -b main first")
        web = (SOURCE / "examples/01-web/web.yaml").read_text() + "  env: {GREETING: this is}\n"
        web = web.replace("import socket", "import os, socket")
        web = web.replace("write(socket", 'write(os.environb[b"GREETING"] + b" " + socket')
        (tmp_path / "first/web.yaml").write_text(web)
        made.run("cd first; git add .; git commit -qm 'Serve the shop'")
        made.run("git clone -q --bare first cluster.git")
        follow = ["clusterctl", "sync", "--git", str(tmp_path / "cluster.git"), "--branch", "main"]
        with subprocess.Popen(follow, env=made.environment) as syncer:
            try:
                eventually(lambda: "online" in ctl("get", "groups", code=None), "web runs", 120)
                until_well()
                yield made
            finally:
                syncer.terminate()


def until_it_answers(day: Day, words: str) -> None:
    eventually(lambda: day.run(f"{ASK} || true") == f"{words}\n", f"it answers {words}", 90)
    until_well()
    day.type(ASK)


def change(day: Day) -> None:
    day.section("Morning", "All that the cluster should run is in git.")
    day.type("git clone -q cluster.git && cd cluster")
    day.directory /= "cluster"
    day.type("clusterctl status")
    until_it_answers(day, "this is n1")
    day.section("A change", "`plan` says what it will interrupt. The push applies it.")
    day.type("sed -i 's/GREETING: this is/GREETING: hello from/' web.yaml")
    assert "restarts on n1" in day.type("clusterctl plan -f . --source sync", code=1)
    day.type("git commit -qam 'Greet the customers' && git push -q")
    day.type("clusterctl sync now")
    until_it_answers(day, "hello from n1")


def failover(day: Day) -> None:
    day.section("A server dies", "It is fenced, its group starts elsewhere, and it is switched on.")
    day.type("clusterctl lab crash n1")
    until_it_answers(day, "hello from n2")
    assert "n1 was fenced" in day.type("clusterctl why group/web")


def maintenance(day: Day) -> None:
    text = (
        "During a [pause](../operating/maintenance.md#maintenance-mode) nothing is repaired. "
        "`resume` looks first."
    )
    day.section("Work on the network", text)
    day.type("clusterctl pause group/web --for 30m --reason 'new network driver'")
    device = day.run("clusterctl lab exec n2 -- ip -o address show to 10.77.2.100").split()[1]
    day.type(f"clusterctl lab exec n2 -- ip address del 10.77.2.100/24 dev {device}")
    eventually(lambda: "left unchanged" in ctl("status", code=None), "the address is missed")
    day.type("clusterctl status")
    assert "web-address is inactive" in day.type("clusterctl resume group/web", code=5)
    day.type("clusterctl resume group/web --yes")
    until_it_answers(day, "hello from n2")


def update(day: Day) -> None:
    text = (
        "Three servers reboot, and the group moves once. `touch` stands for `apt-get -y upgrade`."
    )
    day.section("Updates", text)
    before = len(events("group_granted")), events("fence_requested")
    day.type("clusterctl update run --command 'touch /etc/updated' --reboot")
    assert (len(events("group_granted")) - 1, events("fence_requested")) == before
    for server in ("n1", "n2", "n3"):
        day.run(f"clusterctl lab exec {server} -- test -e /etc/updated")


def rollback(day: Day) -> None:
    day.section("The way back", "Nobody liked the greeting.")
    day.type("git revert --no-edit HEAD > /dev/null && git push -q")
    day.type("clusterctl sync now")
    until_it_answers(day, f"this is {owners()['web']}")
    day.type("clusterctl history")
    day.type("clusterctl status --check")


def typed_on(page: str) -> list[str]:
    return re.findall(r"^\$ .*", page, re.MULTILINE)


def test_the_tour_is_a_day_that_works(day: Day) -> None:
    for part in (change, failover, maintenance, update, rollback):
        part(day)
    if os.environ.get("WRITE_TOUR"):
        PAGE.write_text(day.page(), encoding="utf-8")
    assert typed_on(PAGE.read_text(encoding="utf-8")) == typed_on(day.page())
