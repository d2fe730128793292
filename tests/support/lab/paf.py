"""What a client and an administrator see of the example of PostgreSQL with PAF in a lab."""

import json
from pathlib import Path
from typing import Any

import pytest

from tests.support.lab.lab_under_test import SOURCE, LabUnderTest, eventually, in_process

AGENT = Path("/usr/lib/ocf/resource.d/heartbeat/pgsqlms")
PROGRAMS = Path("/usr/lib/postgresql/15/bin")
needs_paf = pytest.mark.skipif(
    not (AGENT.exists() and PROGRAMS.exists()), reason="needs resource-agents-paf, postgresql-15"
)

EXAMPLE = SOURCE / "examples/26-postgres-replication"
SERVERS = ("n1", "n2", "n3")
ADDRESS = "10.77.2.127"
WAIT_S = 120.0


def sql(lab: LabUnderTest, host: str, query: str) -> list[str]:
    psql = (f"{PROGRAMS}/psql", "-h", host, "-U", "postgres", "-Atc", query)
    return lab.run("client", "env", "PGCONNECT_TIMEOUT=2", *psql)[1].split()


def roles(lab: LabUnderTest) -> str:
    """Return one letter for each server: P for a primary, R for a replica, - for no answer."""
    found = (sql(lab, name, "select pg_is_in_recovery()") for name in SERVERS)
    return "".join({"f": "P", "t": "R"}[one[0]] if one else "-" for one in found)


def has_replicas(lab: LabUnderTest, count: int) -> None:
    query = "select application_name from pg_stat_replication where state = 'streaming'"
    eventually(lambda: len(sql(lab, ADDRESS, query)) == count, "the replicas follow", WAIT_S)


def instances() -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(in_process("status", "-o", "json")[1])["groups"]
    return list(found[0]["instances"])


def all_can_take_over() -> None:
    def is_so() -> bool:
        return all(int(one["score"] or -1) >= 0 and not one["reason"] for one in instances())

    eventually(is_so, "each instance is healthy and has a score", WAIT_S)
