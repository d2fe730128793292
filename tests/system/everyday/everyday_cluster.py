"""A lab in which `web` serves somebody all the time while an administrator works beside it."""

import json
from collections.abc import Callable
from typing import Any

from tests.support.faults.cluster_under_test import ClusterUnderTest, now_wall
from tests.support.faults.shell import Answer
from tests.system.everyday.documents import Document

# The pauses between tries grow with the time that an obstacle was there; those here are short.
PATIENCE_S = 90.0
RESETS = ("machine_reset", "fence_requested", "dead_man_fired")


class EverydayCluster(ClusterUnderTest):
    """Everything that was `written` or applied is taken back by `take_all_back`."""

    def begin_test(self) -> None:
        self.beats_on(self.owner())
        self.began, self._applied = now_wall(), dict[str, str]()
        self._boots, self._life = self.boots(), self.last_run()

    # -- specs -------------------------------------------------------------------------------

    def apply(self, *documents: Document, check: bool = True) -> Answer:
        return self.ctl("apply", "--yes", self.written(*documents), check=check)

    def written(self, *documents: Document) -> str:
        """Path of a file with these documents, for whoever applies it."""
        for each in documents:
            name = each["metadata"]["name"]
            self._applied[f"{each['kind'].lower()}/{name}"] = each["spec"].get("group", name)
        path = self.lab.directory / f"{documents[0]['metadata']['name']}.yaml"
        path.write_text("\n---\n".join(json.dumps(each) for each in documents))
        return str(path)

    def delete(self, ref: str) -> None:
        self.ctl("delete", ref)
        del self._applied[ref]

    def take_all_back(self) -> None:
        for name in sorted(set(self._applied.values())):
            self.ctl("stop", f"group/{name}", "--timeout", "60s")
        for ref in sorted(self._applied, key=lambda ref: ref.startswith("group/")):
            self.ctl("delete", ref)
        self._applied.clear()

    # -- looking -----------------------------------------------------------------------------

    def servers_found(self) -> list[dict[str, Any]]:
        """Their specs and status."""
        found: list[dict[str, Any]] = json.loads(self.ctl("get", "server", "-o", "json").out)
        return found

    def boots(self) -> dict[str, str]:
        return {each["metadata"]["name"]: each["status"]["bootId"] for each in self.servers_found()}

    def resource(self, name: str) -> dict[str, Any]:
        return self.status(f"resource/{name}")

    def is_active(self, name: str) -> bool:
        return bool(self.resource(name)["state"] == "active")

    def wait_active(self, name: str, timeout_s: float = PATIENCE_S) -> None:
        self.eventually(lambda: self.is_active(name), f"{name} is active", timeout_s)

    def wait_failures(self, resource: str, count: int, *, servers: int = 1) -> list[dict[str, Any]]:
        """Until its start has failed so often since the test began, on so many servers."""
        found: list[dict[str, Any]] = []

        def there() -> bool:
            events = self.events("resource_start_failed", since=self.began)
            found[:] = [each for each in events if each["resource"] == resource]
            return len(found) >= count and len({each["by"] for each in found}) >= servers

        what = f"{count} failed starts of {resource} on {servers} servers"
        self.eventually(there, what, PATIENCE_S)
        return found

    def pids(self, server: str, pattern: str) -> list[int]:
        """Of processes there whose command line has this; `[x]yz` does not find itself."""
        return [int(pid) for pid in self.on(server, "pgrep", "-f", pattern).split()]

    def stays(self, holds: Callable[[], object], what: str, looks: int = 10) -> None:
        """For some looks in a row, each of which takes a command's time."""
        for _ in range(looks):
            assert holds(), f"{what}\n{self.ctl('status').out}\n{self.story()}"

    # -- what must never be the price of a mistake ----------------------------------------------

    def assert_nobody_harmed(self) -> None:
        """No server was reset since the test began, and `web` did not even notice."""
        resets = self.events(*RESETS, since=self.began)
        assert not resets, f"{resets}\n{self.story()}"
        assert self.boots() == self._boots, self.story()
        now, life = self.last_run(), self._life
        assert (now.server, now.pid, now.epoch) == (life.server, life.pid, life.epoch), self.story()
