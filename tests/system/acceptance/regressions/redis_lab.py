"""What the tests of a real Redis with roles share."""

import shutil

import pytest

from tests.support.lab.lab_under_test import LabUnderTest

needs_redis = pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server")

WAIT_S = 180.0
SERVERS = ("n1", "n2", "n3")
SOCKET = "/run/redis/redis.sock"


def redis(lab: LabUnderTest, server: str, *command: str) -> list[str]:
    return lab.run(server, "redis-cli", "-s", SOCKET, *command)[1].split()
