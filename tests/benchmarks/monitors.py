"""What 500 monitors at 10 s cost on one server: a web server and PostgreSQL with SCRAM logins."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from clusterctl.lab.demo.story import Lab
from clusterctl.lab.plan import LabError
from tests.benchmarks import idle, machine, place
from tests.support.monitors.watch import document

DATABASE = Path(__file__).parents[2] / "examples/03-postgres-mirror"
OWNER, SETTLE_S = "n1", 45.0
SPECS: dict[str, dict[str, Any]] = {
    "http": {"url": "http://127.0.0.1:8080/"},
    "tcp": {"port": 8080, "send": "GET / HTTP/1.0\r\n\r\n", "expect": "200"},
    "postgresql": {"database": "postgres", "user": "monitor", "password": {"file": "/run/monitor"}},
}
MIXES = {
    "monitors": {"http": 250, "tcp": 150, "postgresql": 100},
    "monitors-all-sql": {"postgresql": 500},
}
_ACCOUNT = """
echo s3cret >/run/monitor
sed -i '1i host all monitor all scram-sha-256' /var/lib/db/data/pg_hba.conf
psql -h 127.0.0.1 -U postgres -c "create user monitor password 's3cret';
  grant create on schema public to monitor; select pg_reload_conf()"
"""


def specs(mix: dict[str, int]) -> str:
    web = {
        "group": "db",
        "type": "application",
        "command": place.service_command("127.0.0.1", 8080),
    }
    common = {"target": "group/db", "interval": "10s", "servers": [OWNER]}
    types = [name for name, count in mix.items() for _ in range(count)]
    return document("Resource", "web", web) + "".join(
        document("Monitor", f"m{number}", {"type": name, **common, **SPECS[name]})
        for number, name in enumerate(types)
    )


def measure(seconds: float) -> Iterator[dict[str, Any]]:
    """Yield CPU and memory of the probe process with its workers; the agent's share is beside."""
    with place.lab_of("default", "") as lab:
        lab.clusterctl("apply", "-f", str(DATABASE))
        lab.clusterctl("wait", "group/db", "--for", "online", "--timeout", "120s")
        lab.lab("exec", OWNER, "--", "sh", "-ec", _ACCOUNT)
        for name, mix in MIXES.items():
            place.apply(lab, specs(mix))
            machine.busy_percent(SETTLE_S)
            parts = idle._processes(lab, OWNER)
            costs = machine.cost_of(parts, seconds)
            samples = _samples(lab)
            if skipped := sum(count_skipped(samples[kind], count) for kind, count in mix.items()):
                because = f"Probes timed out in their queue, at a load of {machine.load()}."
                yield {"benchmark": f"{name}-skipped", "value": skipped, "because": because}
                continue  # the cost would be that of fewer monitors
            probes = [cost for pid, cost in costs.items() if parts[pid] == "probe"]
            agent = sum(cost.cpu for pid, cost in costs.items() if parts[pid] == "agent")
            cpu, memory = sum(cost.cpu for cost in probes), sum(cost.rss for cost in probes)
            beside = {"agent_cpu_percent": agent, "load": machine.load()}
            yield {"benchmark": f"{name}-cpu", "value": round(cpu, 1), **beside}
            yield {"benchmark": f"{name}-memory", "value": round(memory, 1)}


def count_skipped(samples: list[dict[str, Any]], expected: int) -> int:
    """Count the probes that timed out in their service's queue, as they do on a slow machine.

    Raises `LabError` with the reasons if any other probe did not succeed, or if none did.
    """
    others = [one for one in samples if one["result"] != "ok"]
    ok = len(samples) - len(others)
    skipped = sum(one["reason"].startswith("not probed") for one in others)
    if not ok or ok + skipped != expected:
        reasons = Counter(f"{one['result']}: {one['reason']}" for one in others)
        raise LabError(f"{ok} of {expected} monitors are ok: {dict(reasons)}")
    return skipped


def _samples(lab: Lab) -> dict[str, list[dict[str, Any]]]:
    """Return the latest sample of each monitor that has one, by the monitor's type."""
    found = defaultdict(list)
    for one in json.loads(lab.clusterctl("get", "monitors", "-o", "json")):
        if sample := one["status"]["servers"].get(OWNER):
            found[one["spec"]["type"]].append(sample)
    return found
