"""Setup that `test_ocf_agents.py` shares with other tests."""

import json

from tests.support.lab.lab_under_test import clusterctl


def is_whole(server: str) -> bool:
    (found,) = json.loads(clusterctl("get", "group/ocf", "-o", "json").stdout)
    status = found["status"]
    states = {each["state"] for each in status["resources"]}
    return (status["owner"], status["phase"], states) == (server, "online", {"active"})
