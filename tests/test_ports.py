"""No two tests get the same port, and the kernel hands out none of them."""

import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.ports import BLOCK, free_port, free_ports

OTHER_WORKER = "from tests.support.ports import free_ports; print(*free_ports(50))"


def test_ports_are_distinct_and_below_the_default_ephemeral_range():
    ports = free_ports(50)
    assert len(set(ports)) == 50
    assert max(ports) < 32768


def test_another_process_gets_other_ports():
    ours = set(free_ports(BLOCK))
    printed = subprocess.check_output(
        [sys.executable, "-c", OTHER_WORKER], cwd=Path(__file__).parents[1], timeout=300
    )
    theirs = set(map(int, printed.split()))
    assert len(theirs) == 50
    assert not ours & theirs


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM])
def test_a_port_in_use_is_skipped(kind):
    port = free_port()
    with socket.socket(type=kind) as user:
        user.bind(("127.0.0.2", port))
        assert port not in free_ports(BLOCK)
    assert port in free_ports(BLOCK)
