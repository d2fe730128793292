"""Setup that `test_mirrors.py` shares with other tests."""

from tests.support.resources.places import resource_from

HYBRID = resource_from("""
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: data}
spec:
  group: db
  type: hybrid-disk
  sides: [{serverGroup: left, file: /srv/l}, {serverGroup: right, file: /srv/r}]
  reservation: none
  size: 16MiB
  mountPoint: /srv/data
""")
