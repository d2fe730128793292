"""Setup that `test_multipath.py` shares with other tests."""

from tests.system.guests.iscsi import SERIAL

NAME = f"36001405{SERIAL[:25]}"
SPEC = """\
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: data}}
spec:
  {{group: web, type: shared-disk, device: {device}, allowUnstableName: true, mountPoint: /srv/d}}
"""
