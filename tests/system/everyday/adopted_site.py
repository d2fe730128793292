"""nginx and its address on a pair, as the cluster, keepalived or an administrator runs them."""

import json
import time
from dataclasses import dataclass
from typing import Any

from clusterctl.lab import power
from tests.support.lab import pair_lab as pair
from tests.support.lab.cut_over import ADDRESS, SERVERS, WAIT_S, Site, doctor, run
from tests.support.lab.groups import apply, document, until, until_on, until_well
from tests.support.lab.lab_under_test import eventually, in_process

# Longer than the intervals of the checks for strays (10 s) and for other managers (5 s).
QUIET_S = 15.0
SETTLE_S = 6.0
INTERFACE = "eth1"
# systemd records every run of nginx. Only a start by the cluster has CLUSTER_GROUP.
RECORDER = """[Service]
ExecStartPre=/bin/sh -c 'echo start %H $${CLUSTER_GROUP:+cluster} >>/srv/runs'
ExecStopPost=/bin/sh -c 'echo stop %H >>/srv/runs'
"""
KEEPALIVED = """global_defs {
  script_user root
}
%(scripts)s
vrrp_instance web {
  state BACKUP
  interface %(interface)s
  virtual_router_id 51
  priority %(priority)d
  advert_int 2
  virtual_ipaddress {
    %(address)s/24
  }
  %(service)s
}
"""
# The two usual setups: the address follows nginx, or nginx follows the address.
TRACKS_NGINX = {
    "scripts": 'vrrp_script nginx {\n script "/usr/bin/pgrep -x nginx"\n timeout 30\n init_fail\n}',
    "service": "track_script {\n nginx\n }",
}
STARTS_NGINX = {
    "scripts": "",
    "service": 'notify_master "/usr/bin/systemctl start nginx"\n'
    '  notify_backup "/usr/bin/systemctl stop nginx"',
}
HARM = ("fence_requested", "fence_executed", "dead_man_fired", "machine_reset", "group_frozen")


def specs(startup: str, prefix: int = 24) -> tuple[str, ...]:
    address = f"{ADDRESS}/{prefix}"
    return (
        document("Group", "web", servers=list(SERVERS), startup=startup),
        document("Resource", "web-ip", group="web", type="floating-ip", address=address),
        document("Resource", "web-nginx", group="web", type="service", unit="nginx.service"),
    )


def status() -> dict[str, Any]:
    found: dict[str, Any] = json.loads(run("get", "group/web", "-o", "json"))[0]["status"]
    return found


def refused(*words: str) -> str:
    return run(*words, code=5)


def wait_protected() -> None:
    run("wait", "server/n1", "server/n2", "--for", "online", "--timeout", "3m")
    run("wait", "cluster/demo", "--for", "protected", "--timeout", "3m")


@dataclass(frozen=True)
class Seen:
    """What runs where, seen without the cluster."""

    holders: list[str]
    pids: dict[str, list[str]]
    runs: list[str]


class AdoptedSite:
    """The site during one test. It begins with nothing running, and without the group."""

    def __init__(self, site: Site) -> None:
        self.site, self.lab, self.shell = site, site.lab, site.shell
        self._runs = site.shared / "runs"
        self._runs.write_text("")
        self._known = {name: len(pair.events(self.lab, name)) for name in SERVERS}
        self._boots = self.boot_ids()
        self._crashed: set[str] = set()

    def boot_ids(self) -> dict[str, str]:
        return {name: power.read(self.lab.plan.node_directory(name)).boot_id for name in SERVERS}

    def runs(self) -> list[str]:
        return self._runs.read_text().splitlines()

    def seen(self) -> Seen:
        pids = {name: found for name in SERVERS if (found := self.site.nginx(name))}
        return Seen(self.site.holders(), pids, self.runs())

    def events(self, *names: str) -> list[dict[str, Any]]:
        """Read the servers' own files, which need no store."""
        new = (one for name, n in self._known.items() for one in pair.events(self.lab, name)[n:])
        return [one for one in new if one["name"] in names]

    def serves_on(self, server: str) -> Seen:
        """Wait until the client is answered by this server, and nothing runs on the other."""
        self.site.answers(until=server)
        until(
            lambda: (now := self.seen()).holders == list(now.pids) == [server],
            f"only {server} has nginx and the address",
        )
        return self.seen()

    def stays(self, before: Seen) -> None:
        """Show that the cluster leaves everything as it is, and does not take the group."""
        end = time.monotonic() + QUIET_S
        while time.monotonic() < end:
            assert self.seen() == before
            time.sleep(1)
        assert (self.seen(), status()["owner"]) == (before, None)

    def address(self, server: str, verb: str, prefix: int = 24) -> None:
        self.shell(server, f"ip address {verb} {ADDRESS}/{prefix} dev {INTERFACE}")

    def start_keepalived(self, server: str, priority: int, setup: dict[str, str]) -> None:
        values = {"interface": INTERFACE, "address": ADDRESS, "priority": priority, **setup}
        self.site.write(server, "/etc/keepalived/keepalived.conf", KEEPALIVED % values)
        self.shell(server, "systemctl start keepalived")

    def kill_keepalived(self, server: str) -> None:
        """End it as docs/start/from-keepalived.md says, so that it leaves the address."""
        self.shell(server, "systemctl kill -s STOP keepalived; systemctl kill -s KILL keepalived")
        self.site.until(server, "! pgrep -x keepalived")

    def run_under_keepalived(self, master: str) -> Seen:
        """Serve from the master, and apply the group as the first step of an adoption."""
        self.shell(master, "systemctl start nginx")
        for server in SERVERS:
            self.start_keepalived(server, 150 if server == master else 100, TRACKS_NGINX)
        before = self.serves_on(master)
        apply(self.lab, *specs("manual"))
        return before

    def start_and_release(self) -> Seen:
        """With `startup: auto`, only the release keeps the cluster from starting the group."""
        apply(self.lab, *specs("auto"))
        until_on(web="n1")
        before = self.serves_on("n1")
        assert before.runs == ["start n1 cluster"]
        assert "keeps running on n1" in run("release", "web")
        return before

    def adopt(self, server: str, before: Seen) -> None:
        """Adopt the group, and show that it is the same nginx, which missed no request."""
        self.site.answers(until=server)
        assert f"group web was adopted on {server}" in run("adopt", "web")
        run("set", "group/web", "startup=auto")
        until_on(web=server)
        # A restart could also follow later, from the first checks of the new owner.
        time.sleep(SETTLE_S)
        assert self.site.answers(until=server) == {server}
        assert self.seen() == before
        until_well()

    def reboot(self, server: str) -> None:
        self.lab.run(server, "systemctl", "reboot")
        self._wait_boot(server)

    def crash(self, server: str) -> None:
        """Return once its peer has fenced it, and it has booted."""
        self._crashed.add(server)
        with self._runs.open("a") as runs:
            runs.write(f"stop {server} crash\n")
        self.lab.lab("crash", server)
        self._wait_boot(server)

    def _wait_boot(self, server: str) -> None:
        eventually(lambda: self.boot_ids()[server] not in ("", self._boots[server]), "boot", WAIT_S)
        self._boots[server] = self.boot_ids()[server]
        self.site.until(server, "systemctl is-active clusterctl-agent")
        wait_protected()

    def assert_safe(self) -> None:
        """The cluster never started a second nginx, and no healthy server was fenced or reset."""
        running: set[str] = set()
        for verb, server, *cause in map(str.split, self.runs()):
            assert not (cause == ["cluster"] and running), self.runs()
            (running.add if verb == "start" else running.discard)(server)
        assert self.boot_ids() == self._boots
        harm = [
            one for one in self.events(*HARM) if one["fields"].get("server") not in self._crashed
        ]
        assert harm == []

    def clear(self) -> None:
        """Remove the group and all that runs, whichever state a test has left them in."""
        wait_protected()
        for server in SERVERS:
            self.shell(server, "systemctl stop keepalived")
        until(lambda: "keepalived" not in doctor(), "no other manager is reported")
        if status()["owner"]:
            run("stop", "web")
        run("delete", "group/web", "--cascade", "--yes")
        in_process("release", "web", "--forget")  # fails unless the test left it released
        for server in SERVERS:
            self.shell(server, f"systemctl stop nginx; ip address flush to {ADDRESS}/32")


def install_recorder(site: Site) -> None:
    for server in SERVERS:
        site.shell(server, "mkdir -p /etc/systemd/system/nginx.service.d")
        site.write(server, "/etc/systemd/system/nginx.service.d/record.conf", RECORDER)
        site.shell(server, "echo paid >/mnt/www/index.html; systemctl daemon-reload")
