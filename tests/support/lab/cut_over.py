"""A web site under another cluster manager, in a lab with systemd, and a client that visits it."""

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.lab import visitor
from tests.support.lab.lab_under_test import LabUnderTest, eventually, in_process

WAIT_S = 120.0
SERVERS = ("n1", "n2")
ADDRESS = "10.77.2.100"
# Without an error log, nginx keeps the output of the OCF agent open, whose start then hangs.
NGINX = """pid /run/nginx.pid;
error_log /run/nginx.log;
events {}
http {
  access_log off;
  server { listen 80; root /mnt/www; add_header X-Server $hostname; }
}
"""
UNRELATED = """apiVersion: clusterctl/v1
kind: Group
metadata: {name: other}
spec: {servers: [n1, n2]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: other-address}
spec: {group: other, type: floating-ip, address: 10.77.2.101/24}
"""


def run(*arguments: str, code: int = 0) -> str:
    """Return the command's output and errors, without line breaks."""
    found, output, errors = in_process(*arguments)
    assert found == code, f"{arguments}: {errors}{output}"
    return " ".join((output + errors).split())


def doctor() -> str:
    checks = json.loads(in_process("doctor", "-o", "json")[1])
    return "\n".join(one["reason"] for one in checks if one["id"] == "other-managers")


@dataclass
class Site:
    lab: LabUnderTest
    _read: int = 0

    @property
    def shared(self) -> Path:
        """The folder that is /srv on every server."""
        return self.lab.directory / "shared"

    def shell(self, server: str, text: str) -> str:
        return self.lab.output(server, "sh", "-ec", text).strip()

    def until(self, server: str, text: str) -> None:
        results = []

        def succeeds() -> bool:
            results.append(self.lab.run(server, "sh", "-c", text))
            return results[-1][0] == 0

        try:
            eventually(succeeds, text, WAIT_S)
        except AssertionError:
            print(*results[-1:])
            raise

    def write(self, server: str, path: str, text: str) -> None:
        self.lab.output(server, "sh", "-ec", 'printf %s "$0" >"$1"; sync "$1"', text, path)

    def nginx(self, server: str) -> list[str]:
        """Return the PIDs of nginx's master and workers. Its OCF agent has the same name."""
        return self.lab.run(server, "pgrep", "-f", "^nginx: ")[1].split()

    def holders(self) -> list[str]:
        return [one for one in SERVERS if f"{ADDRESS}/" in self.shell(one, "ip address")]

    def imported(self, *files: str) -> str:
        """Return the file of the group web. The lab has its Cluster and Servers already."""
        specs = self.lab.directory.parent / "specs"
        code, _, errors = in_process(
            "import", *(str(self.shared / f) for f in files), "--out", str(specs)
        )
        assert code in (0, 1), errors
        assert "unsupported" not in errors.replace("0 unsupported", ""), errors
        print((specs / "group-web.yaml").read_text())
        return str(specs / "group-web.yaml")

    def runs_an_unrelated_group(self) -> None:
        (path := self.lab.directory.parent / "other.yaml").write_text(UNRELATED)
        assert "none of these resources" in run("apply", "-f", str(path))
        run("wait", "group/other", "--for", "online", "--timeout", "90s")
        run("move", "group/other", "--to", "n2")
        run("stop", "group/other")

    def answers(self, until: str) -> set[str]:
        """Wait for new answers from a server, and return all results since the last call."""
        before = len(self._visits())
        try:
            eventually(lambda: self._visits()[before:][-10:] == [until] * 10, until, WAIT_S)
        except AssertionError as error:
            raise AssertionError(f"{error}; the last visits: {self._visits()[-3:]}") from None
        visits = self._visits()
        new, self._read = visits[self._read :], len(visits)
        return set(new)

    def _visits(self) -> list[str]:
        return (self.shared / "visits").read_text().split("\n")[:-1]


@contextmanager
def site_in(folder: Path, *options: str) -> Iterator[Site]:
    shown = [("status",), ("events",), ("doctor",)]
    with LabUnderTest.running(folder / "lab", "--systemd", *options, shown=shown) as lab:
        site = Site(lab)
        run("wait", "server/n1", "server/n2", "--for", "online", "--timeout", "90s")
        for server in SERVERS:
            site.shell(server, "mkdir -p /mnt/www")
            site.write(server, "/etc/nginx/nginx.conf", NGINX)
        (site.shared / "visits").touch()
        program = f"{sys.executable} -S {visitor.__file__} {ADDRESS} /srv/visits"
        site.shell("client", f"setsid -f {program} </dev/null >/dev/null 2>&1")
        yield site
