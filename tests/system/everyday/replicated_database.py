"""The example of PostgreSQL with PAF, with gates that hold its replay, promotion or shutdown.

The gates are in commands that PostgreSQL itself runs, so the OCF agent is unmodified.
"""

import contextlib
import json
from collections.abc import Iterator
from dataclasses import dataclass

from ruamel.yaml import YAML

from tests.support.lab import groups, paf
from tests.support.lab.lab_under_test import clusterctl
from tests.system.everyday.role_lab import GroupInLab

DATA = "/var/lib/postgresql/replicated"
_AS_POSTGRES = "cd /; runuser -u postgres --"
_GATE = """#!/bin/sh
while [ -e /tmp/gate-$1 ]; do touch /tmp/gate-$1.reached; sleep 0.2; done
"""
_SETTINGS = """
restore_command = '/usr/local/bin/gate replay; exit 1'
recovery_end_command = '/usr/local/bin/gate promotion'
# A primary archives its last WAL segment before it shuts down.
archive_mode = on
archive_command = '/usr/local/bin/gate archive'
"""


@dataclass(frozen=True)
class Database:
    group: GroupInLab

    def start(self, servers: tuple[str, ...] = paf.SERVERS) -> None:
        """Follow the example's README, with n1 as the primary."""
        lab, shell = self.group.lab, self.group.shell
        for server in servers:
            shell(server, f"rm -rf {DATA}* /tmp/gate-*")
            for name, text in (("gate", _GATE), ("prepare.sh", _example("prepare.sh"))):
                install = 'printf %s "$1" >"$0"; chmod 755 "$0"'
                lab.output(server, "sh", "-ec", install, f"/usr/local/bin/{name}", text)
        shell("n1", f"{_AS_POSTGRES} prepare.sh first")
        self.configure("n1", _SETTINGS)
        for server in servers[1:]:
            shell(server, f"{_AS_POSTGRES} prepare.sh copy n1")
        self.control("n1", "stop")
        self.group.apply(self.specs(servers))
        self.until_roles("PRR"[: len(servers)].ljust(3, "-"))
        paf.has_replicas(lab, len(servers) - 1)
        paf.all_can_take_over()
        assert paf.sql(lab, paf.ADDRESS, "create table t (note text)") == ["CREATE", "TABLE"]
        self.write("first")

    def specs(self, servers: tuple[str, ...] = paf.SERVERS, **parameters: str) -> str:
        """Return the example under the group's name, because scores are kept under that name."""
        documents = list(YAML(typ="safe").load_all(_example("pg.yaml")))
        group, database, address = documents
        for document in documents:
            metadata = document["metadata"]
            metadata["name"] = metadata["name"].replace("pg", self.group.name)
        group["spec"]["servers"] = list(servers)
        database["spec"]["group"] = address["spec"]["group"] = self.group.name
        # A gate, not a timeout, ends a slow action.
        database["spec"] |= {"startTimeout": "10m", "promoteTimeout": "10m"}
        database["spec"]["parameters"] |= parameters
        return "\n---\n".join(map(json.dumps, documents))

    def control(self, server: str, words: str) -> None:
        self.group.shell(server, f"{_AS_POSTGRES} {paf.PROGRAMS}/pg_ctl -D {DATA} {words}")

    def configure(self, server: str, text: str) -> None:
        self.group.lab.output(server, "sh", "-c", f'echo "$0" >>{DATA}/postgresql.conf', text)

    def timeline(self, server: str) -> int:
        names = self.group.shell(server, f"cd {DATA}/pg_wal; ls *.history").split()
        return max(int(name.removesuffix(".history"), 16) for name in names)

    def recover_offline(self, server: str) -> None:
        """Replay the log of a crashed database and shut it down, without serving any client."""
        single = f"{paf.PROGRAMS}/postgres --single -D {DATA} postgres </dev/null"
        self.group.shell(server, f"{_AS_POSTGRES} {single}")

    def copy_primary_to(self, server: str) -> None:
        """Repair a crashed primary as the example's README says."""
        self.group.shell(server, f"{_AS_POSTGRES} prepare.sh copy {paf.ADDRESS}")
        clusterctl("clear", self.group.ref)

    @contextlib.contextmanager
    def gate(self, name: str, *servers: str) -> Iterator[None]:
        for server in servers:
            self.group.shell(server, f"touch /tmp/gate-{name}")
        try:
            yield
        finally:
            for server in servers:
                self.group.lab.run(server, "rm", "-f", f"/tmp/gate-{name}")

    def until_at_gate(self, name: str, *servers: str) -> None:
        marks = [self.group.root(one) / f"tmp/gate-{name}.reached" for one in servers]
        groups.until(lambda: any(mark.exists() for mark in marks), f"the gate {name} is reached")

    def roles(self) -> str:
        return paf.roles(self.group.lab)

    def until_roles(self, *wanted: str) -> str:
        """Wait for one of these patterns of roles, and return the primary."""
        groups.until(lambda: self.roles() in wanted, f"the roles are {' or '.join(wanted)}")
        (primary,) = self.primaries()
        online = {"phase": "online", "owner": primary}
        groups.until(lambda: online.items() <= self.group.status().items(), "the group is online")
        return primary

    def primaries(self) -> set[str]:
        """Return the servers with a WAL writer, which only a primary has."""
        found = set()
        for server in paf.SERVERS:
            with contextlib.suppress(OSError):  # the server is off
                for process in (self.group.root(server) / "proc").iterdir():
                    with contextlib.suppress(OSError):
                        if b"replicated: walwriter" in (process / "cmdline").read_bytes():
                            found.add(server)
        return found

    def postmaster(self, server: str) -> str:
        """Return the process ID and the start time, which any restart changes."""
        return self.group.shell(server, f"sed -n '1p;3p' {DATA}/postmaster.pid")

    def write(self, note: str, commit: str = "on") -> None:
        query = f"set synchronous_commit = {commit}; insert into t values ('{note}')"  # noqa: S608
        assert paf.sql(self.group.lab, paf.ADDRESS, query) == ["SET", "INSERT", "0", "1"]

    def until_notes(self, host: str, *notes: str) -> None:
        def has_them() -> bool:
            return sorted(paf.sql(self.group.lab, host, "select note from t")) == sorted(notes)

        groups.until(has_them, f"{host} has the rows {notes}")


def _example(name: str) -> str:
    return (paf.EXAMPLE / name).read_text()
