"""Setup that `test_monitors.py` shares with other tests."""

from tests.support.faults.cluster_under_test import ClusterUnderTest


def state_of(cluster: ClusterUnderTest, monitor: str) -> str:
    return str(cluster.status(f"monitor/{monitor}")["state"])


def wait_state(cluster: ClusterUnderTest, monitor: str, state: str) -> None:
    cluster.eventually(lambda: state_of(cluster, monitor) == state, f"{monitor} is {state}")
