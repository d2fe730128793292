"""Setup that `test_volumes.py` shares with other tests."""

TEXT = """
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: data}
spec:
  group: web
  type: mirror-disk
  mode: async
  file: /var/lib/data.img
  mountOptions: noatime
  volumes:
    - {name: wal, size: 16MiB, mountPoint: /srv/db/data/wal}
    - {name: data, size: 20484KiB, mountPoint: /srv/db/data, fileSystem: xfs, mountOptions: ""}
    - {name: other, size: 32MiB, mountPoint: /srv/other, check: never}
"""
