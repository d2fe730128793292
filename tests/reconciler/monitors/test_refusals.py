"""A healthy service that turns the probe away is not restarted."""

import asyncio
import socket
import ssl
import threading

import pytest

from reconciler.probe import login, middleware, tls
from reconciler.probe.answer import Answer
from reconciler.probe.clients.attempt import Attempt
from reconciler.probe.result import Finding, Result, Settings, found, no_connection
from tests.support.monitors.watch import Serve, Watch, server


def sends(data: bytes) -> Serve:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(data)
        writer.write_eof()
        await reader.read()

    return serve


@pytest.mark.parametrize(
    ("kind", "data", "result"),
    [
        ("smtp", b"220 a\r\n250 a\r\n450 4.7.1 Error: too much mail\r\n", "busy"),
        ("smtp", b"554 5.7.1 Client host rejected\r\n", "denied"),
        ("ldap", bytes.fromhex("300c 020103 6507 0a0130 0400 0400"), "denied"),
    ],
)
async def test_policies(watch: Watch, kind: str, data: bytes, result: str) -> None:
    async with server(sends(data)) as port:
        await watch.sees({"type": kind, "port": port}, result, "warn")


@pytest.mark.long
async def test_a_full_pgbouncer(watch: Watch) -> None:
    pytest.importorskip("pg8000")
    fields = b"SFATAL\0C08P01\0Mno more connections allowed (max_client_conn)\0\0"
    async with server(sends(b"E" + (len(fields) + 4).to_bytes(4) + fields)) as port:
        spec = {"type": "postgresql", "port": port, "database": "shop", "user": "u"}
        await watch.sees(spec, "busy", "warn")


async def test_a_wrong_radius_secret(watch: Watch) -> None:
    with socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as played:
        played.bind(("127.0.0.1", 0))
        spec = {"type": "radius", "port": played.getsockname()[1], "secret": watch.secret("wrong")}
        answered = asyncio.create_task(watch.sees(spec, "denied", "warn"))
        request, peer = await asyncio.get_running_loop().sock_recvfrom(played, 4096)
        played.sendto(bytes([3, request[1], 0, 20]) + bytes(16), peer)
        await answered
        await watch.sees(spec, "misconfigured", "unknown", timeout="100ms")


async def test_a_refusal_is_not_replaced_by_an_error_about_the_made_up_user() -> None:
    async def check(settings: Settings, _: float) -> Answer:
        return found(Result.MISCONFIGURED if settings.get("anonymous") else Result.DENIED, "no")

    settings = {
        "address": "127.0.0.1",
        "port": 1,
        "client": "mysql",
        "user": "outdated",
        "login_retry": 3600,
    }
    for _ in range(2):
        assert (await login.guarded(check)(settings, 60))["result"] == "denied"


def test_mysql_never_fails_twice_with_one_name(monkeypatch: pytest.MonkeyPatch) -> None:
    database = pytest.importorskip("reconciler.probe.clients.mysql").Mysql(Attempt({}, 1))
    users: set[str] = set()
    monkeypatch.setattr(database, "_log_in", lambda user, *_: users.add(user))
    for _ in range(3):
        database.greet()
    assert len(users) == 3


def test_mysql_that_delays_one_account_is_only_busy(monkeypatch: pytest.MonkeyPatch) -> None:
    attempt, is_cut = Attempt({"user": "monitor", "database": "shop"}, 0), threading.Event()
    database = pytest.importorskip("reconciler.probe.clients.mysql").Mysql(attempt)
    error = pytest.importorskip("pymysql").OperationalError

    def log_in(user: str, *_: object) -> None:
        if user != "monitor":
            raise error(1045, "Access denied")
        is_cut.wait()
        raise error(2013, "Lost connection")

    monkeypatch.setattr(attempt, "cut", is_cut.set)
    monkeypatch.setattr(database, "_log_in", log_in)
    with pytest.raises(Finding, match="delays logins of monitor") as caught:
        database.connect()
    assert caught.value.result is Result.BUSY


def test_a_newer_python_refuses_no_more_certificates(monkeypatch: pytest.MonkeyPatch) -> None:
    strict = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    strict.verify_flags |= ssl.VERIFY_X509_STRICT
    monkeypatch.setattr(ssl, "create_default_context", lambda **_: strict)
    assert not tls.context({"ca_file": __file__}).verify_flags & ssl.VERIFY_X509_STRICT


def test_a_state_that_the_tool_does_not_know() -> None:
    assert middleware._of_states([("shop", "unknown")], ["shop"])[0] == "misconfigured"


@pytest.mark.parametrize(
    ("state", "text", "result"),
    [
        ("08004", "[Microsoft][SQL Server]no access (916)", "misconfigured"),
        ("HY000", "[MySQL][ODBC 8.0(a) Driver]Schema is in read only mode (3989)", "read-only"),
        ("HY000", "[Oracle][ODBC][Ora]ORA-01033: initialization in progress", "starting"),
        ("57011", "[IBM][CLI Driver] SQL0964C The transaction log is full", "full"),
    ],
)
def test_odbc_knows_the_codes_of_each_product(state: str, text: str, result: str) -> None:
    error = pytest.importorskip("pyodbc", exc_type=ImportError).Error(state, text)
    odbc = pytest.importorskip("reconciler.probe.clients.odbc")
    assert odbc.Odbc(Attempt({}, 1)).describe(error)[2] == result


def test_a_name_that_does_not_resolve() -> None:
    place, error = {"address": "db.test", "port": 1}, socket.gaierror(socket.EAI_AGAIN, "later")
    assert no_connection(place, error).result == "misconfigured"
    assert no_connection(place | {"url": "http://db.test/"}, error).result == "down"


@pytest.mark.long
@pytest.mark.parametrize(
    ("state", "words", "result"),
    [("HY000", "Access denied for user 'u'", "denied"), ("08004", "Too many connections", "busy")],
)
def test_mysql_through_odbc(state: str, words: str, result: str) -> None:
    error = pytest.importorskip("pyodbc", exc_type=ImportError).Error(
        state, f"[MySQL][ODBC 8.0(a) Driver]{words}"
    )
    odbc = pytest.importorskip("reconciler.probe.clients.odbc")
    assert odbc.Odbc(Attempt({}, 1)).describe(error)[2] == result
