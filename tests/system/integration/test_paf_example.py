"""The settings that the example of PostgreSQL with PAF gives a replica."""

import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import eventually
from tests.support.lab.paf import ADDRESS, EXAMPLE, PROGRAMS, WAIT_S, needs_paf
from tests.support.lab.veth_pair import INTERFACE, cable

pytestmark = [pytest.mark.integration, needs_paf, pytest.mark.long]


def as_postgres(data: Path, *command: str, check: bool = True) -> None:
    user = ("setpriv", "--reuid", "postgres", "--regid", "postgres", "--clear-groups")
    environment = ("env", "--chdir=/", f"PGDATA={data}", "PGPORT=5499", f"ADDRESS={ADDRESS}")
    subprocess.run([*user, *environment, *command], check=check, timeout=WAIT_S)


def test_a_demoted_primary_gives_up_a_login_at_the_address_that_it_loses():
    """Until the address moves, it connects to itself. Afterwards no reply or reset can arrive."""
    with cable() as network, tempfile.TemporaryDirectory() as home:
        shutil.chown(home, "postgres")
        data, pg_ctl = Path(home, "data"), f"{PROGRAMS}/pg_ctl"
        address = (f"{ADDRESS}/24", "dev", INTERFACE)

        def connections() -> str:
            return network.here.run("ss", "-Htni", "state", "established", "dst", f"{ADDRESS}:5499")

        def request_is_acknowledged() -> bool:  # until then `tcp_user_timeout` applies
            return any(int(n) > 1 for n in re.findall(r"bytes_acked:(\d+)", connections()))

        try:
            as_postgres(data, shutil.copy(EXAMPLE / "prepare.sh", home), "first")
            as_postgres(data, pg_ctl, "stop")
            as_postgres(data, "touch", f"{data}/standby.signal")
            network.here.run("ip", "address", "add", *address)
            slow_login = "--options=-c pre_auth_delay=60"
            as_postgres(data, pg_ctl, "start", slow_login, f"--log={home}/log")
            eventually(request_is_acknowledged, "the replica waits for a reply", WAIT_S)
            network.here.run("ip", "address", "del", *address)
            eventually(lambda: not connections(), "the replica gives up", 30)
        finally:
            as_postgres(data, pg_ctl, "stop", "--mode=immediate", check=False)
