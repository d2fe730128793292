"""The work of one day. It ends with the cluster as it began, so that samples can be compared."""

import json
import ssl
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import httpx2

from reconciler.files import replace_file
from tests.support.lab.lab_under_test import eventually
from tests.system.ageing.cluster import (
    PASSWORD,
    PATIENCE_S,
    SERVERS,
    USER,
    Cluster,
    ctl,
    document,
    monitor,
    program,
)

DAILY = {"applies": 7, "moves": 6, "monitor failures": 6, "log lines": 1000, "logins": 6}
PASSING = "passing-"
"""The names of the groups that are deleted again begin with this."""
WEEK = 7
"""Each of these names lasts so many days. The epoch that it leaves behind needs an allowance, which
would hide small leaks if there were a new one each day."""
TIMEOUT = ("--timeout", f"{PATIENCE_S:.0f}s")


def require_success(response: httpx2.Response) -> None:
    """Fail with the server's reason, which `raise_for_status` omits and no log keeps."""
    if not response.is_success:
        reason = response.read().decode(errors="replace")
        raise AssertionError(f"{response.url}: {response.status_code}: {reason}")


class Days:
    """`done` counts each activity once its effect was seen.

    After `last_naming_day`, the temporary group and the guest resource reuse their names, because
    each name leaves a lasting record. All other names stay new, so a leak per name still shows.
    """

    def __init__(self, cluster: Cluster, last_naming_day: int = sys.maxsize) -> None:
        self._cluster, self.done = cluster, Counter[str]()
        self._last_naming_day = last_naming_day
        self._trust = ssl.create_default_context(
            cafile=cluster.lab.directory / "secrets/pki/ca.crt"
        )

    def live(self, day: int) -> None:
        cluster, lines = self._cluster, day * DAILY["log lines"]
        revision = self._revision()
        replace_file(cluster.shared / "lines-wanted", str(lines))
        name_day = min(day, self._last_naming_day)
        self._group_comes_and_goes(f"{PASSING}{name_day // WEEK:05}", f"program-{day:05}")
        self._move("moving", "n2")
        self._resource_comes_and_goes(f"guest-{name_day:05}", f"guest-{day:05}-health")
        with ThreadPoolExecutor(1) as pool:
            visits = pool.submit(self._visits, day)
            for server, failures in (("n2", 1), ("n3", 2), ("n2", 1), ("n1", 2)):
                self._move("web", server)
                for _ in range(failures):
                    self._fail_monitor()
            self._move("moving", "n1")
            visits.result()
        cluster.wait_in_sync("moving")
        written = cluster.shared / "lines-written"
        eventually(lambda: written.read_text() == str(lines), "the lines are written", PATIENCE_S)
        self.done["log lines"] = lines
        self.done["applies"] += self._revision() - revision
        cluster.lab.output(SERVERS[0], "clusterctl", "status")
        ctl("logs", "resource/writer")

    def _revision(self) -> int:
        return int(json.loads(ctl("status", "-o", "json"))["revision"])

    def _group_comes_and_goes(self, name: str, resource: str) -> None:
        self._cluster.apply(
            document("Group", name, servers=["n3", "n2"]),
            program(resource, name),
            monitor(f"{resource}-health", resource, "true"),
        )
        self._cluster.wait(f"group/{name}", "online")
        ctl("stop", f"group/{name}", *TIMEOUT)
        ctl("delete", f"group/{name}", "--cascade", "--yes")

    def _resource_comes_and_goes(self, name: str, monitor_name: str) -> None:
        """In the group that never stops, where no new epoch clears anything."""
        seen = self._cluster.shared / "probed"
        seen.unlink(missing_ok=True)
        check = monitor(monitor_name, name, "touch /srv/probed")
        self._cluster.apply(program(name, "steady"), check)
        eventually(seen.exists, f"{name} is monitored", PATIENCE_S)
        ctl("delete", f"monitor/{monitor_name}", "--yes")
        ctl("stop", f"resource/{name}", *TIMEOUT)
        ctl("delete", f"resource/{name}", "--yes")

    def _move(self, group: str, to: str) -> None:
        starts = self._starts()
        self._cluster.move(group, to)
        if group == "web":
            eventually(lambda: self._starts() > starts, f"web starts on {to}", PATIENCE_S)
        self.done["moves"] += 1

    def _starts(self) -> int:
        return (self._cluster.shared / "starts").stat().st_size

    def _fail_monitor(self) -> None:
        """The fault lasts until the program starts again."""
        starts, ill = self._starts(), self._cluster.shared / "ill"
        ill.touch()
        what = "the monitor restarts web"
        eventually(lambda: not ill.exists() and self._starts() > starts, what, PATIENCE_S)
        self.done["monitor failures"] += 1

    def _visits(self, day: int) -> None:
        for turn, server in enumerate(SERVERS * 2):
            self._visit(server, edit=f"{day:05}-{turn}" if turn < 2 else "")

    def _visit(self, server: str, edit: str) -> None:
        """Log in and look around. Only a visitor who edits logs out; other sessions expire."""
        url, hooks = self._cluster.urls[server], {"response": [require_success]}
        with httpx2.Client(
            base_url=url, verify=self._trust, timeout=PATIENCE_S, trust_env=False, event_hooks=hooks
        ) as client:
            me = client.post("/api/v1/login", json={"name": USER, "password": PASSWORD})
            client.headers["X-CSRF-Token"] = me.json()["csrf"]
            self.done["logins"] += 1
            for path in ("/", "/api/v1/status", "/api/v1/events", "/metrics"):
                client.get(path)
            with client.stream("GET", "/api/v1/watch") as stream:
                next(stream.iter_lines())
            if edit:
                note = document("Group", "note", startup="manual")
                note["metadata"]["labels"] = {"edit": edit}
                body, once = {"yaml": json.dumps(note)}, {"Idempotency-Key": edit}
                client.post("/api/v1/apply", json=body, headers=once)
                client.post("/api/v1/logout", json={})
