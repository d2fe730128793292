"""Setup that `test_hybrid_disks.py` shares with other tests."""


def disk(right: str = "right", name: str = "data", group: str = "db", more: str = "") -> str:
    return f"""\
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: {name}}}
spec:
  group: {group}
  type: hybrid-disk
  sides:
    - {{serverGroup: left, device: /dev/disk/by-id/{name}-1}}
    - {{serverGroup: {right}, device: /dev/disk/by-id/{name}-2}}
  size: 1GiB
  mountPoint: /srv/{name}
{more}"""
