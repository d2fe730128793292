"""A lab with workloads, as the events see it: what an administrator can do, and waiting."""

import contextlib
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

from clusterctl.client.exit_codes import ExitCode
from clusterctl.lab import inside, plan, power
from tests.system.acceptance import observer
from tests.system.acceptance.evidence import Due, Intended, Log, Read, Running, Write, select
from tests.system.acceptance.judge import judge
from tests.system.acceptance.rows.row import Row

DEADLINE_S = 240.0
"""For every wait. It is far above any normal duration, and below a pause or backoff of minutes."""
STEADY_WRITES = 5
PAIR = ("n1", "n2")
"""The servers that run groups. A third one, if the lab has it, only votes, except for some rows."""
_RUN_EACH = """
import json, sys
for words in json.loads(sys.argv[1]):
    from clusterctl import app
    if code := app.run(words):
        sys.exit(code)
"""


class Failed(Exception):
    """A requirement was violated, or a step could not be carried out."""


def other(server: str) -> str:
    return PAIR[1] if server == PAIR[0] else PAIR[0]


class Cluster:
    def __init__(
        self, directory: Path, rows: Sequence[Row], source: Path, servers: int = 3
    ) -> None:
        self.directory, self.rows = directory, rows
        self.servers = tuple(f"n{number + 1}" for number in range(servers))
        self.source = source
        """The tree whose `clusterctl` the administrator uses."""
        self.shared = directory / "shared"
        self.log = Log(self.shared / "evidence.jsonl")
        self.specs: dict[str, str] = {}
        self.suffix = ""
        """What renames have added to the name of each row."""
        self.event = ""
        self.is_restored = False
        """Whether the store has ever been restored from a backup."""
        self.repaired: set[tuple[str, str]] = set()
        """The rows and servers that the operator has repaired during this event."""
        self._began = time.monotonic()
        self.handed_over = 0.0
        """When `lab up` ended. The fence drills of a pair come before that."""

    @property
    def plan(self) -> plan.Plan:
        return plan.load(self.directory)

    @property
    def mirrors(self) -> list[str]:
        return [f"{self.group(row)}-disk" for row in self.rows if row.mirror_mib]

    def group(self, row: Row) -> str:
        return row.name + self.suffix

    def servers_of(self, row: Row) -> Sequence[str]:
        return self.servers if row.on_all_servers else PAIR

    def say(self, text: str) -> None:
        print(f"{time.strftime('%T')} {time.monotonic() - self._began:4.0f}s {text}", flush=True)

    def ctl(self, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        return self.ctl_each([words], check=check)

    def ctl_each(
        self, lines: Sequence[Sequence[str]], *, check: bool = True
    ) -> subprocess.CompletedProcess[str]:
        """Run command lines until one fails, in one process: starting it is their main cost."""
        for words in lines:
            self.say(f"  clusterctl {' '.join(words)}"[:150])
        done = subprocess.run(
            [sys.executable, "-c", _RUN_EACH, json.dumps(lines)],
            cwd=self.source,
            env={**os.environ, "CLUSTERCTL_TIMEOUT": "15s"},  # another lab shares the machine
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=2 * DEADLINE_S,
            check=False,
        )
        if check and done.returncode:
            raise Failed(
                f"clusterctl {lines[0][0]}: exit {done.returncode}\n{done.stdout}{done.stderr}"
            )
        return done

    def shell(self, node: str, script: str) -> None:
        if not script:
            return
        self.say(f"  {node}# {' '.join(script.split())}"[:150])
        lab = self.plan
        # The output goes to a file, because a daemon that the script starts would hold a pipe open.
        argv = ["sh", "-ec", f"exec >/srv/output 2>&1\n{script}"]
        if code := inside.run_on(lab, lab.node(node), argv, timeout_s=DEADLINE_S).returncode:
            raise Failed(f"{node}: exit {code} of {script}\n{(self.shared / 'output').read_text()}")

    def apply(self, text: str, *options: str) -> None:
        path = self.shared / "specs.yaml"
        path.write_text(text)
        self.ctl("apply", "-f", str(path), "--source", "acceptance", *options)

    def all_specs(self) -> str:
        """Return the specs with today's names. Ports, scripts and users' paths never change."""
        texts = []
        for name, text in self.specs.items():
            reference = rf"(?:(?<=name: )|(?<=group: )){name}\b|"
            reference += r"(?:(?<=[ \[])|(?<=resource/)|(?<=clusterctl-devices/))"
            own = "|".join(re.findall(rf"name: {name}(-[-\w]+)", text))
            texts.append(re.sub(rf"{reference}{name}(?=(?:{own})\b)", name + self.suffix, text))
        return "---\n".join(texts)

    def press(self, action: str, *servers: str) -> None:
        self.say(f"  {action}: {', '.join(servers)}")
        inside.press(self.plan, [self.plan.server(name) for name in servers], action)

    def intend_shutdown(self, server: str, *, forced: bool) -> None:
        self.log.append(Intended(server, time.monotonic(), forced))

    def boot_id(self, server: str) -> str:
        state = power.read(self.plan.node_directory(server))
        return state.boot_id if state.running else ""

    def status(self) -> dict[str, Any]:
        """Return the observer's latest `status -o json`, with its time as `at`."""
        path = self.shared / observer.STATUS_FILE
        latest = json.loads(path.read_text()) if path.exists() else {}
        return {"at": 0.0, "groups": [], "servers": [], "attention": [], **latest}

    def owner(self, row: Row) -> str:
        """Return the server that last answered the client."""
        writes = select(self.log.records(), Write, row.name)
        return next(write.server for write in reversed(writes) if write.server)

    def move(self, rows: Iterable[Row], server: str, *, is_repeated: bool = False) -> None:
        """Move the groups. With `is_repeated`, a command is repeated while the store is down."""
        moving = [row for row in rows if self.owner(row) != server]
        lines = [("move", self.group(row), "--to", server, "--no-wait") for row in moving]
        if is_repeated:
            self.wait(lambda: self._why_not_taken(lines))
        else:
            self.ctl_each(lines)
        self.wait(
            lambda: [
                f"{row.name} is not on {server}" for row in moving if self.owner(row) != server
            ]
        )

    def _why_not_taken(self, lines: Sequence[Sequence[str]]) -> list[str]:
        done = self.ctl_each(lines, check=False)
        if done.returncode not in (0, ExitCode.UNREACHABLE):
            raise Failed(f"clusterctl {lines[0][0]}: exit {done.returncode}\n{done.stderr}")
        return ["the store does not answer"] if done.returncode else []

    @contextlib.contextmanager
    def undisturbed(self) -> Iterator[None]:
        """Require that no workload is restarted or moved by the block, or by its effects."""
        names = [row.name for row in self.rows]
        before = observer.scan(self.plan, names)
        yield
        self.settle()
        survivors = {row for row, _, _ in before & observer.scan(self.plan, names)}
        if restarted := sorted(set(names) - survivors):
            raise Failed(f"restarted without need: {', '.join(restarted)}")

    def wait(self, obstacles: Callable[[], Sequence[str]]) -> None:
        deadline = time.monotonic() + DEADLINE_S
        reported = time.monotonic()
        while remaining := obstacles():
            if time.monotonic() > deadline:
                raise Failed(f"after {DEADLINE_S:.0f} s: {'; '.join(remaining)}")
            if time.monotonic() > reported + 20:
                self.say(f"  waiting: {'; '.join(remaining)}"[:600])
                reported = time.monotonic()
                self.check()
            time.sleep(0.5)

    def repair(self) -> None:
        """Be the operator of the rows that need one: act once on what `status` says."""
        groups = {one["name"]: one for one in self.status()["groups"] if one["phase"] == "online"}
        for row in self.rows:
            repair, group = row.repair, self.group(row)
            if repair is None or (repair.only_after and self.event not in repair.only_after):
                continue
            for one in groups.get(group, {}).get("instances", ()):
                if repair.symptom in one["reason"] and (group, one["server"]) not in self.repaired:
                    self.repaired.add((group, one["server"]))
                    self.shell(one["server"], repair.script)
                    self.ctl("clear", f"group/{group}")
        if self.event == "pause":
            self._restart_for_last_primary()

    def _restart_for_last_primary(self) -> None:
        """PAF's group is blocked if a monitor happened to see the replica's restart by hand."""
        for group in self.status()["groups"]:
            name, is_refused = group["name"], "was the last primary" in " ".join(group["reasons"])
            if is_refused and (name, "") not in self.repaired:
                self.repaired.add((name, ""))
                self.ctl("stop", f"group/{name}")
                self.ctl("start", f"group/{name}")

    def serves(self) -> None:
        """Do nothing until every row takes writes and was read back; then ask the judge."""
        since, start = time.monotonic(), len(self.log.records())
        self.log.read_request.touch()
        waiting = {row.name for row in self.rows}

        def obstacles() -> list[str]:
            self.repair()
            records = [record for record in self.log.records()[start:] if record.at >= since]
            samples, found = select(records, Running), []
            for name in sorted(waiting):
                writes = select(records, Write, name)[-STEADY_WRITES:]
                errors = [write.error for write in writes if write.error]
                if errors or len(writes) < STEADY_WRITES or not select(records, Read, name):
                    found.append(f"{name} does not serve {errors[-1:]}")
                elif not samples or writes[-1].server not in samples[-1].servers.get(name, ()):
                    # Otherwise a wrong `process` pattern would pass as "never two writers".
                    found.append(f"the observer finds no process of {name}")
                else:
                    waiting.remove(name)
                    until = max(writes[-1].until, select(records, Read, name)[0].at)
                    self.log.append(Due(name, since, until))
            return found

        try:
            self.wait(obstacles)
        finally:
            if time.monotonic() > since + DEADLINE_S:
                for name in waiting:
                    self.log.append(Due(name, since, time.monotonic()))
        self.check()

    def settle(self, *, is_drilled: bool = True) -> None:
        """Do nothing until the cluster is fully redundant again and every row serves."""
        self.serves()
        since = time.monotonic()
        self.wait(lambda: self._degradations(since, is_drilled=is_drilled))
        self.serves()

    def _degradations(self, since: float, *, is_drilled: bool) -> list[str]:
        self.repair()
        status = self.status()
        if status["at"] < since or "error" in status:
            return [f"no status {status.get('error', '')}"]
        boots = {
            one["name"]: one["bootId"] for one in status["servers"] if one["state"] == "online"
        }
        green = observer.green_rows(status)
        found = [
            f"{name} is not online"
            for name in self.servers
            if boots.get(name) != self.boot_id(name)
        ]
        found += [f"{row.name} is not green" for row in self.rows if row.name not in green]
        found += [
            f"the replica of {group['name']} on {one['server']} has no score"
            for row in self.rows
            for group in status["groups"]
            if row.repair and group["name"] == self.group(row)
            for one in group.get("instances", ())
            if (one["score"] or "-").startswith("-")
        ]
        latest = {write.row: write for write in select(self.log.records(), Write)}
        found += [f"{row} lacks a replica" for row, write in latest.items() if write.at_risk]
        members = status["store"]["members"]
        found += [f"no store on {one['server']}" for one in members if not one["reachable"]]
        if self.servers == PAIR and is_drilled and status["pair"]["state"] != "protected":
            found.append("the pair is not protected")
        return found and found + [f"{one['object']}: {one['text']}" for one in status["attention"]]

    def violations(self) -> list[str]:
        records = list(self.log.records())
        for server in self.servers:
            history = (self.plan.node_directory(server) / "power-history.jsonl").read_text()
            ended = observer.shutdowns(server, map(json.loads, history.splitlines()))
            records += [one for one in ended if one.at > self.handed_over]
        return [
            f"{one.kind}: {one.subject} at {one.at - self._began:.0f}s: {one.detail}"
            for one in judge(records, {row.name: row.detection_s for row in self.rows})
        ]

    def check(self) -> None:
        if self.violations():
            raise Failed("the judge found violations")
