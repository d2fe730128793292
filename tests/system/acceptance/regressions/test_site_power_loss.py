"""All servers lose power during a job, and the owner, which was fenced once before, stays down."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import (
    LabUnderTest,
    clusterctl,
    eventually,
    in_process,
    needs_lab,
)

pytestmark = [pytest.mark.timeout(400), *needs_lab, pytest.mark.long]

WAIT_S = 120.0
SPECS = """
apiVersion: clusterctl/v1
kind: Group
metadata: {name: shop}
spec: {servers: [n1, n2]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: export}
spec:
  group: shop
  type: job
  schedule: '*:*:0/5'
  command: [sh, -c, 'echo $CLUSTER_SERVER $CLUSTER_TICK >>/srv/runs; sleep 900']
---
apiVersion: clusterctl/v1
kind: Notifier
metadata: {name: operators}
spec: {script: {text: "#!/bin/sh\\ncat >>/srv/notices\\n"}}
"""


def test_the_standby_takes_over_and_reports_the_interrupted_job(tmp_path: Path) -> None:
    (tmp_path / "shop.yaml").write_text(SPECS)
    online = ("wait", "server/n1", "server/n2", "server/n3", "--for", "online", "--timeout", "2m")

    def power(state: str, *servers: str) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda server: clusterctl("lab", "power", server, state), servers))

    with LabUnderTest.running(tmp_path / "lab", shown=[("status",), ("events", "--severe")]) as lab:
        runs, notices = lab.directory / "shared/runs", lab.directory / "shared/notices"
        runs.touch()
        notices.touch()
        clusterctl(*online)
        lab.lab("crash", "n1")
        fences = ("events", "--name", "fence_confirmed")
        eventually(lambda: "server=n1" in in_process(*fences)[1], "the earlier fence", WAIT_S)
        clusterctl(*online)
        clusterctl("apply", "-f", str(tmp_path / "shop.yaml"))
        eventually(lambda: "n1" in runs.read_text(), "a run on n1", WAIT_S)
        disable = "mkdir -p /etc/clusterctl/disabled; cd /etc/clusterctl/disabled; touch agent etcd"
        lab.output("n1", "sh", "-c", disable)
        power("off", "n2", "n3")
        power("off", "n1")
        power("on", "n2", "n3")
        eventually(lambda: "n2" in runs.read_text(), "a run on n2", WAIT_S)
        eventually(lambda: "job_failed" in notices.read_text(), "the notification", WAIT_S)
        ticks = runs.read_text().split()[1::2]
        assert len(ticks) == len(set(ticks))
