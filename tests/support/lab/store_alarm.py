"""Raises the alarm that etcd raises when its quota is used up, without filling the store."""

import subprocess
import sys

from tests.support.lab.lab_under_test import LabUnderTest

RAISE_ALARM = """
import sys, grpc
from aetcd import rpc
endpoint, ca, cert, key = sys.argv[1:]
read = lambda path: open(path, "rb").read()
keys = grpc.ssl_channel_credentials(read(ca), read(key), read(cert))
with grpc.secure_channel(endpoint, keys) as channel:
    calls = rpc.MaintenanceStub(channel)
    member = calls.Status(rpc.StatusRequest(), timeout=5).header.member_id
    on = rpc.AlarmRequest(action=rpc.AlarmRequest.ACTIVATE, memberID=member, alarm=rpc.NOSPACE)
    calls.Alarm(on, timeout=5)
"""


def raise_no_space(lab: LabUnderTest) -> None:
    """Make the store refuse every write until the alarm is disarmed."""
    found = lab.directory / "secrets/pki"
    keys = [str(found / name) for name in ("ca.crt", "admin.crt", "admin.key")]
    endpoint = f"{lab.plan.servers[0].addresses['private']}:2379"
    argv = [sys.executable, "-c", RAISE_ALARM, endpoint, *keys]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=20, check=False)
    assert not done.returncode, done.stderr.strip().splitlines()[-1]
