"""Setup that `test_readiness.py` shares with other tests."""

from reconciler.decide.records.readiness import Lack, LackCode, ServerReadiness
from tests.support.cli.fixtures import KEYS, FakeCluster

APP = Lack(code=LackCode.PROGRAM, name="/usr/bin/app")


def report(cluster: FakeCluster, server: str, *lacks: Lack, **more: object) -> None:
    values = {
        "server": server,
        "boot_id": f"boot-{server}",
        "checked": {"web-server": "web"},
        "lacks": {"web-server": lacks} if lacks else {},
    }
    cluster.put(KEYS.server_readiness(server), ServerReadiness.model_validate(values | more))


NEW = """\
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: queue}
spec: {group: web, type: application, command: [/usr/bin/app]}
"""
