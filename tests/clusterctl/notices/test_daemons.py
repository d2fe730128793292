"""Debian's own receivers and checkers read what is sent and shipped."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from clusterctl.notices.channels import SendError, send
from reconciler.adapters.etcd import TlsFiles
from tests.support.notices.given import notice, notifier, secret, until
from tests.support.ports import free_port

SHIPPED = Path(__file__).parents[3] / "packaging/monitoring"
PROGRAMS = ("snmptrapd", "rsyslogd", "promtool")
pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(not all(map(shutil.which, PROGRAMS)), reason=f"needs {PROGRAMS}"),
]


@contextmanager
def daemon(log: Path, *argv: object) -> Iterator[None]:
    with log.open("a") as file:
        process = subprocess.Popen(list(map(str, argv)), stdout=file, stderr=file)
    try:
        yield
    finally:
        process.kill()
        process.wait()
        print(log.read_text())


async def test_snmptrapd_reads_each_version_by_the_mib(tmp_path: Path) -> None:
    port, log, config = free_port(), tmp_path / "log", tmp_path / "conf"
    config.write_text(
        "authCommunity log c0mmunity\nauthUser log cluster priv\n"
        "createUser cluster SHA-256 long-enough AES also-long-enough\n"
    )
    where = {"host": "127.0.0.1", "port": port}
    two = {**where, "communityFrom": secret(tmp_path, "c0mmunity")}
    three = {**where, "user": "cluster", "passwordFrom": secret(tmp_path, "long-enough")}
    ways = {
        "trap": two,
        "inform": {**two, "inform": True},
        "three": {**three, "privacyFrom": secret(tmp_path, "also-long-enough")},
    }
    options = ("-f", "-n", "-X", "-Lo", "-C", "-c", config, f"--persistentDir={tmp_path}")
    mib = ("-M", SHIPPED, "-m", "CLUSTERCTL-MIB")
    with daemon(log, "snmptrapd", *options, *mib, f"udp:127.0.0.1:{port}"):
        await until(lambda: "NET-SNMP version" in log.read_text())
        for name, channel in ways.items():
            await send(notifier(snmp=channel), notice(f"by {name}"))
        await until(lambda: all(f"group failed: by {name}" in log.read_text() for name in ways))
        with pytest.raises(SendError):
            await send(notifier(snmp=three, timeout=2), notice())
    assert log.read_text().count("OID: CLUSTERCTL-MIB::clusterctlError") == 3
    assert "clusterctlObject.0 = STRING: group/web" in log.read_text()


async def test_rsyslog_reads_each_transport(tmp_path: Path, pki: TlsFiles) -> None:
    ports = {"udp": free_port(), "tcp": free_port(), "tls": free_port()}
    log, config, local = tmp_path / "log", tmp_path / "conf", tmp_path / "s"
    config.write_text(f"""
        global(net.enableDNS="off" processInternalMessages="on"
          DefaultNetstreamDriverCAFile="{pki.ca}"
          DefaultNetstreamDriverCertFile="{pki.cert}" DefaultNetstreamDriverKeyFile="{pki.key}")
        module(load="imudp") input(type="imudp" address="127.0.0.1" port="{ports["udp"]}")
        module(load="imptcp") input(type="imptcp" address="127.0.0.1" port="{ports["tcp"]}")
        module(load="imtcp" StreamDriver.Name="gtls" StreamDriver.Mode="1"
          StreamDriver.AuthMode="anon")
        input(type="imtcp" address="127.0.0.1" port="{ports["tls"]}")
        module(load="imuxsock" SysSock.Name="{local}")
        template(name="t" type="string" string="%pri-text% %app-name% %msgid% %msg%\\n")
        action(type="omfile" file="{log}" template="t")
    """)
    with daemon(log, "rsyslogd", "-n", "-f", config, "-iNONE"):
        await until(lambda: "] start" in log.read_text())
        await send(notifier(syslog={"socket": str(local), "facility": "local3"}), notice("here"))
        for kind, port in ports.items():
            channel = {"host": "127.0.0.1", "port": port, "transport": kind, "caFile": str(pki.ca)}
            await send(notifier(syslog=channel), notice(f"by\n{kind} ü"))
        await until(lambda: log.read_text().count("group failed") == 4)
    assert "local3.err clusterctl" in log.read_text()
    for kind in ports:
        line = f"daemon.err clusterctl group_failed [demo] group/web: group failed: by {kind} ü"
        assert line in log.read_text()


def test_alerts_fire_for_trouble_and_not_for_what_people_asked_for() -> None:
    cases = Path(__file__).with_name("alert_cases.yaml")
    for words in (("check", "rules", SHIPPED / "alerts.yaml"), ("test", "rules", cases)):
        done = subprocess.run(["promtool", *words], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
