"""A small Redfish BMC over TLS, for tests: one system, sessions, power, and ways to fail."""

import datetime as dt
import ipaddress
import json
import ssl
import threading
import time
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

USER, PASSWORD = "admin", "correct-horse"
BASIC = "Basic " + b64encode(f"{USER}:{PASSWORD}".encode()).decode()
UUID = "a1234567-89ab-cdef-a123-456789abcde1"
SYSTEM = "/redfish/v1/Systems/1"


class _Server(ThreadingHTTPServer):
    bmc: "Bmc"


class Bmc:
    """A simulated BMC.

    `mode`: ok, hangs (answers nothing), ignores (obeys nothing), deaf (obeys and does not answer),
    redirects (to `elsewhere`), slashes (redirects to the path with a slash), closes (the connection
    after each answer), nonsense.

    `hiccups`: what the next reads of the system get instead of their answer: an HTTP status, or
    None for a power state of null. `reads_until_off`: how many reads after the command still say
    "on".
    """

    def __init__(self, directory: Path) -> None:
        self.power, self.mode, self.uuid = "On", "ok", UUID
        self.commands: list[str] = []
        self.logins = self.most_sessions = 0
        self.sessions_path = "/redfish/v1/SessionService/Sessions"
        self.full = (503, "IDRAC.2.8.RAC0218")
        self.hiccups: list[int | None] = []
        self.reads_until_off = 0
        self.going_off = False
        self.led: dict[str, Any] = {"LocationIndicatorActive": False}
        self.passwords_seen: list[str] = []
        self.sessions: set[str] = set()
        self.room = 100
        self.elsewhere = ""
        self.connections = 0
        self.certificate = directory / "bmc.pem"
        self.fingerprint = _certificate(self.certificate)
        self.server = _Server(("127.0.0.1", 0), _Handler)
        self.server.bmc = self
        self.server.daemon_threads = True
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate)
        self.server.socket = context.wrap_socket(
            self.server.socket, server_side=True, do_handshake_on_connect=False
        )
        self.released = threading.Event()

    @property
    def port(self) -> int:
        return int(self.server.server_address[1])

    def level(self, **changes: object) -> dict[str, Any]:
        """Return an entry of `fencing.levels` for this BMC."""
        return {
            "type": "redfish",
            "address": "127.0.0.1",
            "port": self.port,
            "user": USER,
            "passwordFrom": {"env": "BMC_PASSWORD"},
            "fingerprint": self.fingerprint,
            "guid": UUID,
            "timeout": "60s",
            **changes,
        }


@contextmanager
def running(directory: Path) -> Iterator[Bmc]:
    bmc = Bmc(directory)
    thread = threading.Thread(target=bmc.server.serve_forever, args=(0.01,), daemon=True)
    thread.start()
    try:
        yield bmc
    finally:
        bmc.released.set()
        for client in threading.enumerate():
            if client.name.endswith(f":{bmc.port}"):
                client.join(10)  # the client still closes its session
        bmc.server.shutdown()
        bmc.server.server_close()
        thread.join()


class _Handler(BaseHTTPRequestHandler):
    """Speaks Redfish for the BMC that the server belongs to."""

    protocol_version = "HTTP/1.1"
    timeout = 30
    server: "_Server"

    @property
    def bmc(self) -> Bmc:
        return self.server.bmc

    def log_message(self, *_: object) -> None:
        pass

    def handle(self) -> None:
        self.bmc.connections += 1
        try:
            super().handle()
        except OSError:
            self.close_connection = True  # the client does not trust this BMC

    def answer(self, status: int, body: object = None, **headers: str) -> None:
        data = b"" if body is None else json.dumps(body).encode()
        if self.bmc.mode == "nonsense":
            data = b"<html>"
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), value)
        self.send_header("Content-Length", str(len(data)))
        if self.bmc.mode == "closes":
            self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(data)

    def begin(self) -> dict[str, Any] | None:
        length = int(self.headers.get("Content-Length") or 0)
        data = self.rfile.read(length)
        if len(data) < length:  # the client has disconnected
            self.close_connection = True
            return None
        body: dict[str, Any] = json.loads(data) if data else {}
        if self.bmc.mode == "hangs":
            self.bmc.released.wait()
            self.close_connection = True
            return None
        if self.bmc.mode == "redirects":
            self.answer(307, None, Location=self.bmc.elsewhere)
            return None
        if self.bmc.mode == "slashes" and not self.path.endswith("/"):
            self.answer(308, None, Location=f"{self.path}/")
            return None
        self.path = self.path.rstrip("/")
        login = self.path == self.bmc.sessions_path and self.command == "POST"
        known = self.headers.get("X-Auth-Token") in self.bmc.sessions
        basic = self.headers.get("Authorization") == BASIC
        if not (login or known or basic or self.path == "/redfish/v1"):
            self.answer(401, {})
            return None
        return body

    def do_GET(self) -> None:
        if self.begin() is None:
            return
        if self.path == "/redfish/v1":
            links = {"Sessions": {"@odata.id": self.bmc.sessions_path}}
            self.answer(200, {"Links": links, "Systems": {"@odata.id": "/redfish/v1/Systems"}})
        elif self.path == "/redfish/v1/Systems":
            self.answer(200, {"Members": [{"@odata.id": SYSTEM}]})
        elif self.path == SYSTEM:
            self.system()
        else:
            self.answer(404, {})

    def system(self) -> None:
        bmc = self.bmc
        hiccup = bmc.hiccups.pop(0) if bmc.hiccups else 200
        if hiccup not in (200, None):
            self.answer(hiccup, {})
            return
        if bmc.going_off and not bmc.reads_until_off:
            bmc.power, bmc.going_off = "Off", False
        elif bmc.going_off:
            bmc.reads_until_off -= 1
        power = None if hiccup is None else bmc.power
        actions = {"#ComputerSystem.Reset": {"target": f"{SYSTEM}/Actions/ComputerSystem.Reset"}}
        found = {"PowerState": power, "UUID": bmc.uuid, "Actions": actions, **bmc.led}
        self.answer(200, found, ETag='"7"')

    def do_POST(self) -> None:
        body = self.begin()
        if body is None:
            return
        if self.path == self.bmc.sessions_path:
            self.login(body)
        elif self.path.endswith("/Actions/ComputerSystem.Reset"):
            self.reset(body)
        else:
            self.answer(405, {})

    def login(self, body: dict[str, Any]) -> None:
        self.bmc.passwords_seen.append(body.get("Password", ""))
        if (body.get("UserName"), body.get("Password")) != (USER, PASSWORD):
            self.answer(401, {"error": f"no {body}"})
            return
        if len(self.bmc.sessions) >= self.bmc.room:
            status, code = self.bmc.full
            self.answer(status, {"error": {"@Message.ExtendedInfo": [{"MessageId": code}]}})
            return
        self.bmc.logins += 1
        token = f"token-{self.bmc.logins}-{time.monotonic_ns()}"
        self.bmc.sessions.add(token)
        self.bmc.most_sessions = max(self.bmc.most_sessions, len(self.bmc.sessions))
        location = f"{self.bmc.sessions_path}/{self.bmc.logins}"
        self.answer(201, {}, X_Auth_Token=token, Location=location)

    def reset(self, body: dict[str, Any]) -> None:
        kind = str(body.get("ResetType"))
        self.bmc.commands.append(kind)
        if self.bmc.mode != "ignores":
            self.bmc.going_off = kind == "ForceOff" and self.bmc.reads_until_off > 0
            if not self.bmc.going_off:
                self.bmc.power = "On" if kind == "On" else "Off"
        if self.bmc.mode == "deaf":
            self.close_connection = True
            return
        self.answer(204)

    def do_PATCH(self) -> None:
        if (body := self.begin()) is None:
            return
        if self.headers.get("If-Match") != '"7"':
            self.answer(428, {})
        elif body.keys() != self.bmc.led.keys() or "Lit" in body.values():
            self.answer(400, {})
        else:
            self.bmc.led |= body
            self.answer(204)

    def do_DELETE(self) -> None:
        if self.begin() is not None:
            self.bmc.sessions.discard(str(self.headers.get("X-Auth-Token")))
            self.answer(204)


def _certificate(path: Path) -> str:
    """Return the certificate's SHA-256 as it is written in a spec."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "bmc")])
    now = dt.datetime.now(dt.UTC)
    loopback = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    made = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - dt.timedelta(days=1))
        .not_valid_after(now + dt.timedelta(days=1))
        .add_extension(loopback, critical=False)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .sign(key, hashes.SHA256())
    )
    private = key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
    path.write_bytes(private + made.public_bytes(serialization.Encoding.PEM))
    return made.fingerprint(hashes.SHA256()).hex()
