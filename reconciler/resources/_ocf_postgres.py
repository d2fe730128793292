"""Reads the facts about a PostgreSQL instance that its OCF agent does not report."""

from collections.abc import Mapping

from reconciler.plugin import Place
from reconciler.ports.host import HostError
from reconciler.resources._ocf_state import read_text

QUERY_TIMEOUT_S = 3.0
_KILLED = 137
_DEFAULTS = {
    "system_user": "postgres",
    "bindir": "/usr/bin",
    "pghost": "/var/run/postgresql",
    "pgport": "5432",
}
CONNECTION_PARAMETERS = (*_DEFAULTS, "pgdata", "datadir")
_HAS_STREAMED = "SELECT pg_last_wal_receive_lsn() >= pg_last_wal_replay_lsn()"


async def _postmaster_file(place: Place, settings: Mapping[str, str]) -> list[str]:
    """Return the lines of `postmaster.pid`, or none."""
    own = settings.get("datadir")
    folder = settings.get("pgdata") if own in (None, "", "PGDATA") else own  # PAF's default
    if not folder:
        return []
    return (await read_text(place, f"{folder.rstrip('/')}/postmaster.pid")).splitlines()


async def start_id(place: Place, settings: Mapping[str, str]) -> str:
    """Return the PID, the start time and the shared memory segment; "" if they are unknown."""
    lines = await _postmaster_file(place, settings)
    # A crash of one backend replaces only the shared memory.
    return "-".join((lines[0], lines[2], *lines[6].split())) if len(lines) > 6 else ""


async def running_postmaster(place: Place, settings: Mapping[str, str]) -> str:
    """Return the PID of this instance's postmaster if it runs, else ""."""
    lines = await _postmaster_file(place, settings)
    pid = lines[0] if lines and lines[0].isdecimal() else ""
    command = await read_text(place, f"/proc/{pid}/cmdline") if pid else ""
    if not command.partition("\0")[0].endswith(("postgres", "postmaster")):
        return ""
    # The file survives a power loss, and another instance may have got the PID since.
    its = (await read_text(place, f"/proc/{pid}/cwd/postmaster.pid")).splitlines()
    return pid if its[1:2] in ([], lines[1:2]) else ""


async def has_streamed(place: Place, settings: Mapping[str, str]) -> bool:
    """Return whether the position that PAF's election reads covers all that the replica has.

    After a start it is that of the WAL segment's beginning, until a primary has sent the rest.
    Raises `HostError`.
    """
    given = {**_DEFAULTS, **{name: value for name, value in settings.items() if value}}
    # A kill of `runuser` would leave its child running.
    limit = ("timeout", "--signal", "KILL", str(QUERY_TIMEOUT_S))
    psql = (
        f"{given['bindir']}/psql",
        "-XAtw",
        "--host",
        given["pghost"],
        "--port",
        given["pgport"],
    )
    query = ("--dbname", "postgres", "--command", _HAS_STREAMED)
    command = ("runuser", "--user", given["system_user"], "--", *limit, *psql, *query)
    code, output = await place.host.daemons.run(command, QUERY_TIMEOUT_S + 2.0)
    if code == _KILLED:
        raise HostError(f"{psql[0]} did not answer within {QUERY_TIMEOUT_S:g} s")
    if code:
        raise HostError(f"{psql[0]}: {output.strip()[-300:] or code}")
    return "t" in output.splitlines()
