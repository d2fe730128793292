"""Setup that `test_ocf.py` shares with other tests."""

TEXT = """
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: state}
spec:
  group: web
  type: ocf
  agent: heartbeat:Dummy
"""
