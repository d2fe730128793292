"""Two servers on one cable, each with the product's etcd configuration and spare launcher.

The test plays the part of both agents.
"""

import json
import multiprocessing
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, TypeVar

import pytest

from clusterctl.bootstrap import certificates, etcd_member, launcher
from clusterctl.host.facts import Facts
from clusterctl.host.layout import Layout, write_file
from reconciler import spare
from reconciler.decide.pair.view import Histories, SpareState
from specs.cluster import PROFILES
from tests.support.lab.etcd_cluster import Release
from tests.support.lab.veth_pair import INTERFACE, Cable, Namespace, why_not
from tests.support.spare import inside

FACTS = Facts(
    cluster="pair",
    networks={"lan": "10.77.2.0/24"},
    etcd_heartbeat_ms=PROFILES["default"].etcd_heartbeat_ms,
    etcd_election_ms=PROFILES["default"].etcd_election_ms,
)
ADDRESSES = {"n1": "10.77.2.11", "n2": "10.77.2.12"}
RESTART_S = 0.25
_PROJECT = Path(__file__).parents[3]
_DIES_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")

_T = TypeVar("_T")


class CallFailed(Exception):
    """A call in a server's namespace raised."""


def until(look: Callable[[], _T | None], what: str) -> _T:
    """Return the first true result."""
    deadline = time.monotonic() + inside.PATIENCE_S
    while True:
        with suppress(CallFailed):
            if found := look():
                return found
        assert time.monotonic() < deadline, f"still waiting until {what}"
        time.sleep(0.05)


class Service:
    """A process that is started again whenever it ends, as by `Restart=always`."""

    def __init__(self, argv: Sequence[str], log: Path) -> None:
        self._argv, self.log = [*_DIES_WITH_PARENT, *argv], log
        self._stopped = threading.Event()
        self._thread: threading.Thread | None = None
        self._lock = threading.Lock()
        self.process: subprocess.Popen[bytes] | None = None
        self.starts = 0

    def start(self) -> None:
        if self._thread is None:
            self._stopped.clear()
            self._thread = threading.Thread(target=self._supervise, daemon=True)
            self._thread.start()

    def _supervise(self) -> None:
        while True:
            with self._lock, self.log.open("ab") as log:
                if self._stopped.is_set():
                    return
                self.starts += 1
                self.process = subprocess.Popen(
                    self._argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=_PROJECT
                )
            self.process.wait()
            self._stopped.wait(RESTART_S)

    def send(self, number: int) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def kill(self) -> None:
        with self._lock:
            self._stopped.set()
            if self.process is not None:
                self.process.kill()
        if self._thread is not None:
            self._thread.join()
            self._thread = None


def _real_time() -> list[str]:
    """Return the prefix that gives etcd the priority of its units, where that is allowed."""
    prefix = ["chrt", "--rr", "5"]
    done = subprocess.run([*prefix, "true"], capture_output=True, check=False, timeout=60)
    return [] if done.returncode else prefix


class Server:
    """One server. `call` runs a method of `inside.Inside` in its namespace."""

    def __init__(
        self, name: str, root: Path, namespace: Namespace, authority: certificates.Authority
    ) -> None:
        self.name, self.address, self._authority = name, ADDRESSES[name], authority
        self.layout, self.namespace = Layout(root), namespace
        self.paths, self.program = inside.paths_of(self.layout), root / "etcd"
        self._configure()
        enter = ["nsenter", f"--target={namespace.process.pid}", "--net"]
        python = [*enter, *_real_time(), sys.executable, "-S", "-m"]
        etcd = [str(self.program), "--config-file", str(self.layout.etcd_config)]
        self.member = Service([*python, launcher.MODULE, *etcd], root / "member.log")
        places = (f"--{n}={getattr(self.paths, n)}" for n in ("configuration", "state", "run"))
        self.launcher = Service([*python, spare.MODULE, etcd[0], *places], root / "spare.log")
        self._connection, theirs = multiprocessing.Pipe()
        argv = [*_DIES_WITH_PARENT, *enter, sys.executable, "-m", inside.__name__, str(root), name]
        with theirs:
            self._inside = subprocess.Popen(argv, stdin=theirs.fileno(), cwd=_PROJECT)

    def _configure(self) -> None:
        layout = self.layout
        layout.prepare()
        write_file(layout.certificate("ca"), self._authority.pem)
        for file, user in (("admin", "root"), ("agent", certificates.agent_user(self.name))):
            key = certificates.stored_key(layout, file).public_key()
            signed = certificates.sign_client(self._authority, key, user)
            write_file(layout.certificate(file), signed)
        self.renew_certificate()
        peers = {name: etcd_member.peer_url(each, FACTS) for name, each in ADDRESSES.items()}
        text = etcd_member.member_config(layout, FACTS, self.name, (self.address,), peers)
        config = json.loads(text) | {"initial-cluster-state": "new"}
        write_file(layout.etcd_config, json.dumps(config))

    def renew_certificate(self) -> None:
        key = certificates.stored_key(self.layout, "server").public_key()
        signed = certificates.sign_server(self._authority, key, self.name, [self.address])
        write_file(self.layout.certificate("server"), signed)

    def install(self, release: Release) -> None:
        new = self.program.with_suffix(".new")
        new.symlink_to(release.etcd)
        new.replace(self.program)

    def call(self, path: str, *arguments: object) -> Any:
        self._connection.send((path, arguments))
        assert self._connection.poll(5 * inside.PATIENCE_S), f"{path} has not returned"
        result, error = self._connection.recv()
        if error:
            raise CallFailed(error)
        return result

    def link(self, state: str) -> None:
        self.namespace.run("ip", "link", "set", INTERFACE, state)

    def block_peer_port(self) -> None:
        """Keep the members apart, while clients still reach both."""
        peer = next(each for each in ADDRESSES.values() if each != self.address)
        for end in ("sport", "dport"):
            match = ("to", peer, "ipproto", "tcp", end, str(FACTS.peer_port))
            self.namespace.run("ip", "rule", "add", *match, "blackhole")

    def power_off(self) -> None:
        self.link("down")  # first, so that the peer is not told of closed connections
        self.member.kill()
        self.launcher.kill()
        self.call("stop_tending")
        shutil.rmtree(self.paths.run, ignore_errors=True)

    def power_on(self) -> None:
        self.link("up")
        self.paths.own("").mkdir(mode=0o700, exist_ok=True)
        self.member.start()
        self.launcher.start()

    def leads(self) -> bool:
        status = self.call("wire.status", 5.0)
        return bool(status.leader_id == status.header.member_id)

    def close(self) -> None:
        self.member.kill()
        self.launcher.kill()
        self._inside.kill()
        self._inside.wait()
        self._connection.close()


class Pair:
    """Both servers. `member` is the spare's id."""

    def __init__(self, n1: Server, n2: Server) -> None:
        self.n1, self.n2, self.servers = n1, n2, (n1, n2)
        self.member = ""

    def other(self, server: Server) -> Server:
        return self.n2 if server is self.n1 else self.n1

    def set_up(self) -> None:
        for server in self.servers:
            server.power_on()
        self.n1.call("write", "first")
        until(lambda: self.n1.call("secure", "n1", "n2") is None, "access is restricted")
        url = f"https://127.0.0.1:{spare.ports_after(FACTS.peer_port)[1]}"
        until(lambda: self.n1.call("admin.add_spare", url) is None, "the spare is added")
        self.member = f"{until(lambda: self.n1.call('admin.spare'), 'it is listed').member_id:x}"
        for server in self.servers:
            self.rehearse(server)

    def state(self, server: Server) -> SpareState:
        found: SpareState = server.call("spare.state", self.member)
        return found

    def wait_until_able(self, server: Server) -> None:
        until(lambda: not self.state(server).problem, f"{server.name} can start the spare")

    def wait_until_awake(self, server: Server) -> None:
        until(lambda: self.state(server).awake, f"the spare of {server.name} is awake")

    def take(self, server: Server) -> None:
        server.call("take", self.member)
        self.wait_until_awake(server)

    def rehearse(self, server: Server) -> None:
        """Hold the vote for as long as an agent would: until the spare is ready."""
        self.wait_until_able(server)
        self.take(server)
        until(lambda: self.state(server).ready, f"the spare of {server.name} is ready")
        self.retire(server)

    def compare(self, server: Server) -> Histories:
        """Return the first verdict."""

        def look() -> Histories | None:
            found: Histories = server.call("spare.compare", [self.other(server).address])
            return None if found is Histories.UNKNOWN else found

        return until(look, "the histories are compared")

    def retire(self, server: Server) -> None:
        peer = [self.other(server).address]
        until(lambda: server.call("spare.is_current", peer), "the peer has caught up")
        assert self.compare(server) is Histories.SAME
        server.call("stop_tending")
        until(lambda: server.call("spare.sleep"), "the spare has ended")
        server.call("write", "barrier")
        server.call("files.save_holder", None)

    def lead(self, server: Server) -> None:
        until(lambda: server.call("spare.lead") or server.leads(), f"{server.name} leads")


@contextmanager
def running_pair(directory: Path, release: Release) -> Iterator[Pair]:
    """Yield a pair whose spare sleeps, with both copies filled."""
    release.require()
    if reason := why_not():
        pytest.skip(reason)
    authority = certificates.make_authority("pair")
    with ExitStack() as stack:
        cable = Cable()
        stack.callback(cable.close)
        servers = []
        for name, namespace in zip(ADDRESSES, (cable.here, cable.there), strict=True):
            servers.append(Server(name, directory / name, namespace, authority))
            stack.callback(servers[-1].close)
            servers[-1].install(release)
        pair = Pair(*servers)
        pair.set_up()
        yield pair
