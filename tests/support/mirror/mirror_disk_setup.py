"""Setup that `test_mirror_disk.py` shares with other tests."""

TEXT = """
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: data}
spec:
  group: web
  type: mirror-disk
  file: /var/lib/data.img
  size: 256MiB
  mountPoint: /srv/data
"""
