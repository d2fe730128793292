"""Mail, FTP, LDAP, DNS, NFS, RADIUS and ClamAV: each state with its result and step."""

from tests.reconciler.monitors.real import servers
from tests.reconciler.monitors.real.box import MARKS, Box
from tests.reconciler.monitors.real.servers import account, hangs_and_dies
from tests.support.monitors.watch import Spec, Watch

pytestmark = MARKS


async def logs_in(box: Box, watch: Watch, spec: Spec) -> Spec:
    """Try each kind of TLS, wrong certificates and a wrong password; return the spec with that."""
    await watch.comes_to(spec, "ok", "none")
    for tls in ("starttls", "implicit"):
        await watch.comes_to(spec, "ok", "none", tls=tls, caFile=box.ca_file)
        await watch.sees(spec, "tls", "warn", tls=tls)
        await watch.sees(spec, "tls", "warn", tls=tls, caFile=box.ca_file, serverName="other.test")
    wrong = spec | {"password": watch.secret('wrong "é" {3}')}
    for _ in range(3):
        await watch.sees(wrong, "denied", "warn")
    return wrong


async def test_dovecot(box: Box, watch: Watch) -> None:
    servers.dovecot(box)
    imap, pop3 = ({"type": name, **account(watch)} for name in ("imap", "pop3"))
    wrong = [await logs_in(box, watch, spec) for spec in (imap, pop3)]
    await watch.sees(pop3, "ok", "none", apop=True)
    await watch.sees(imap, "unexpected", "restart", mailbox="No such box")
    assert box.log.count("Password mismatch") == 2
    with box.full():
        await watch.sees(imap, "ok", "none")
        await watch.sees(pop3, "ok", "none")
    tcp = {"type": "tcp", "port": 110, "send": "CAPA\r\n", "expect": "STLS"}
    await watch.sees(tcp, "ok", "none")
    await watch.sees(tcp, "ok", "none", port=995, tls="required", caFile=box.ca_file, expect="TOP")
    await watch.sees(tcp, "unexpected", "restart", send="QUIT\r\n")
    await hangs_and_dies(box, watch, imap, pop3, tcp, *wrong)


async def test_dovecot_without_its_password_database_waits(box: Box, watch: Watch) -> None:
    servers.dovecot(box)
    imap, pop3 = ({"type": name, **account(watch)} for name in ("imap", "pop3"))
    await watch.comes_to(imap, "ok", "none")
    box.run("""
install -m 600 /dev/null users
sed -i '/^passdb/,/}/c passdb {\\n driver = passwd-file\\n args = /srv/users\\n}' dovecot.conf
doveadm -c dovecot.conf reload""")
    for spec in (imap, pop3):
        await watch.comes_to(spec, "starting", "wait")


async def test_postfix(box: Box, watch: Watch) -> None:
    servers.dovecot(box)
    servers.postfix(box)
    spec = {"type": "smtp", **account(watch)}
    wrong = await logs_in(box, watch, spec)
    with box.full():
        await watch.sees(spec, "full", "warn")
    await hangs_and_dies(box, watch, spec, wrong)


async def test_vsftpd(box: Box, watch: Watch) -> None:
    servers.vsftpd(box)
    spec = {"type": "ftp", **account(watch), "user": "anonymous", "directory": "in", "write": True}
    wrong = await logs_in(box, watch, spec)
    await watch.sees(spec, "unexpected", "restart", directory="gone")
    await watch.sees(spec, "read-only", "warn", directory="/")
    with box.full():
        await watch.sees(spec, "full", "warn")
    assert list((box.srv / "ftp/in").iterdir()) == []
    await hangs_and_dies(box, watch, spec, wrong)


async def test_slapd(box: Box, watch: Watch) -> None:
    servers.slapd(box)
    spec = {"type": "ldap", **account(watch), "user": "cn=monitor,o=shop", "base": "o=shop"}
    wrong = await logs_in(box, watch, spec)
    await watch.sees({"type": "ldap"}, "ok", "none")
    await watch.sees(spec, "unexpected", "restart", base=f"ou={'long' * 40},o=shop")
    await watch.sees(spec, "misconfigured", "unknown", base="no name")
    with box.full():
        await watch.sees(spec, "ok", "none")
    await hangs_and_dies(box, watch, spec, wrong)


async def test_bind(box: Box, watch: Watch) -> None:
    servers.bind(box)
    spec = {"type": "dns", "name": "www.shop.test", "expect": ["10.77.2.100"]}
    await watch.comes_to(spec, "ok", "none", authoritative=True)
    await watch.sees(spec, "ok", "none", name="alias.shop.test", addresses=["127.0.0.1", "::1"])
    await watch.sees(spec, "ok", "none", name="many.shop.test", expect=["10.0.0.99"])
    await watch.sees(spec, "ok", "none", name="shop.test", record="MX", expect=["10 WWW.shop.test"])
    await watch.sees(spec, "unexpected", "restart", expect=["10.77.2.101"])
    await watch.sees(spec, "unexpected", "restart", name="none.shop.test")
    await watch.sees(spec, "unexpected", "restart", record="AAAA", expect=[])
    await watch.sees(spec, "error", "restart", name="www.lost.test")
    with box.full():
        await watch.sees(spec, "ok", "none")
    await hangs_and_dies(box, watch, spec, spec | {"transport": "tcp"})


async def test_clamav(box: Box, watch: Watch) -> None:
    servers.clamd(box)
    spec = {"type": "antivirus", "product": "clamav", "socket": str(box.srv / "clamd.sock")}
    await watch.comes_to(spec, "ok", "none")
    by_process = {"type": "oscw", "product": "officescan", "processes": ["clamd"], "port": 3310}
    await watch.sees(by_process, "ok", "none")
    await watch.sees(by_process, "down", "restart", port=3311)
    await watch.sees(by_process, "down", "restart", processes=["clamd", "no-such-scanner"])
    with box.full():
        await watch.sees(spec, "full", "warn")
    await hangs_and_dies(box, watch, spec, spec | {"port": 3310})
    servers.clamd(box, knows_test_file=False)
    await watch.comes_to(spec, "unexpected", "restart")
    await watch.sees(spec, "ok", "none", scan=False)


async def test_freeradius(box: Box, watch: Watch) -> None:
    servers.freeradius(box)
    spec = {"type": "radius", "secret": watch.secret("shared-secret")}
    await watch.comes_to(spec, "ok", "none")
    await watch.sees(spec | account(watch), "ok", "none")
    wrong = spec | account(watch, "wrong")
    for _ in range(2):
        await watch.sees(wrong, "denied", "warn")
    await watch.sees(spec, "misconfigured", "unknown", secret=watch.secret("other"), timeout="1s")
    await hangs_and_dies(box, watch, spec, wrong)


async def test_ganesha(box: Box, watch: Watch) -> None:
    servers.ganesha(box)
    await watch.comes_to({"type": "nfs"}, "ok", "none")
    await watch.sees({"type": "nfs"}, "unexpected", "restart", version=3)
    await hangs_and_dies(box, watch, {"type": "nfs"})
