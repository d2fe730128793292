"""Application servers, played by stand-ins of their commands and URLs. No real one is involved."""

import json
from pathlib import Path

import pytest

from tests.reconciler.monitors.http_setup import says
from tests.reconciler.monitors.probes_setup import answer_of
from tests.support.monitors.watch import Watch, server

STEPS = {"ok": "none", "misconfigured": "unknown", "starting": "wait", "stopping": "wait"}
STEPS |= {
    "down": "restart",
    "error": "restart",
    "denied": "warn",
    "busy": "warn",
    "degraded": "warn",
}
SERVERS = """\
> Prog Name      Queue Name  Grp Name      ID RqDone Load Done Current Service
---------      ----------  --------      -- ------ --------- ---------------
BBL            123456      SITE1          0      4       200 (  IDLE )
"""
TELLER = SERVERS + "teller         00001.00001 BANK           1      0         0 "
OPMN = """\
Processes in Instance: shop
ias-component      | process-type       |     pid | status
-------------------+--------------------+---------+---------
LogLoader          | logloaderd         |     N/A | Down
OC4J               | home               |    4711 | Alive
OC4J               | shop               |    4712 | """
OUTPUTS = {
    "tuxedo": {
        TELLER + "(  IDLE )": "ok",
        TELLER + "(  DEAD )": "down",
        TELLER + "(RESTARTING)": "starting",
        TELLER.replace("teller", "tell+").replace("Prog", "a.out") + "(  IDLE )": "ok",
        SERVERS: "down",
        "No bulletin board exists. Entering boot mode.": "down",
    },
    "webotx": {
        "List of domains:\ndomain1 running\nadmin not running": "ok",
        "domain1 not running\nadmin running": "down",
        "domain1 stopping": "stopping",
        "domain10 running": "misconfigured",
    },
    "oracle-as": {
        OPMN + "Alive": "ok",
        OPMN + "Init": "starting",
        OPMN + "Down": "down",
        "opmnctl status: opmn is not running.": "down",
    },
    "websphere": {
        'ADMU0508I: The Application Server "server1" is\n   STARTED': "ok",
        'ADMU0508I: The Application Server "server1" is STARTING': "starting",
        'ADMU0509I: The Application Server "server1" cannot be reached.': "down",
        "ADMN0022E: Access is denied\nADMU0509I: cannot be reached.": "denied",
    },
}


async def test_management_commands(watch: Watch, tmp_path: Path) -> None:
    home = str(tmp_path)
    for product, settings, program, call in (
        (
            "tuxedo",
            {"home": home, "config": "/c", "programs": ["BBL", "teller"]},
            "bin/tmadmin",
            "-r printserver /c",
        ),
        ("webotx", {"home": home}, "bin/otxadmin", "list-domains"),
        ("oracle-as", {"home": home, "components": ["OC4J"]}, "opmn/bin/opmnctl", "status"),
        ("websphere", {"profile": home}, "bin/serverStatus.sh", "server1"),
    ):
        spec, path = {"type": product, **settings}, tmp_path / program
        await watch.sees(spec, "misconfigured", "unknown")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("#!/bin/sh\nexec sleep 600")
        path.chmod(0o755)
        await watch.sees(spec, "timeout", "restart", timeout="100ms")
        for output, result in {"java: not found": "misconfigured", **OUTPUTS[product]}.items():
            path.write_text(f"#!/bin/sh\nread a; echo $* $a $TUXCONFIG >$0.call; echo '{output}'")
            await watch.sees(spec, result, STEPS[result])
        called = tmp_path / f"{program}.call"
        assert called.read_text().strip() == call
    called.unlink()
    await watch.sees(spec, "denied", "warn")
    assert not called.exists(), "WebSphere's refused login is not tried again"


@pytest.mark.parametrize(
    ("status", "state", "health", "result"),
    [
        (200, "RUNNING", "ok", "ok"),
        (200, "RUNNING", "overloaded", "busy"),
        (200, "RUNNING", "failed", "error"),
        (200, "RUNNING", "warn", "degraded"),
        (200, "ADMIN", "ok", "starting"),
        (200, "SHUTTING_DOWN", "ok", "stopping"),
        (503, "", "", "starting"),
        (401, "", "", "denied"),
        (404, "", "", "misconfigured"),
    ],
)
async def test_weblogic(watch: Watch, status: int, state: str, health: str, result: str) -> None:
    body, heard = json.dumps({"state": state, "healthState": {"state": health}}), list[bytes]()
    async with server(says(answer_of(str(status), body.encode()), heard)) as port:
        spec = {"type": "weblogic", "port": port, "user": "u", "password": watch.secret("s3cret")}
        await watch.sees(spec, result, STEPS[result])
    assert heard[0].startswith(b"GET /management/weblogic/latest/serverRuntime?")


async def test_old_virus_signatures_warn(watch: Watch) -> None:
    version = b"1: ClamAV 1.0.7/25000/Mon Oct  1 08:21:07 2018\n"
    async with server(says(version, end=b"VERSION\n")) as port:
        spec = {"type": "antivirus", "product": "clamav", "port": port, "scan": False}
        await watch.sees(spec, "lagging", "warn")
        await watch.sees(spec, "ok", "none", maxSignatureAge="0s")
