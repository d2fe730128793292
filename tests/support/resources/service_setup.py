"""Setup that `test_service.py` shares with other tests."""

from tests.support.resources.places import resource_from

UNIT = "nginx.service"
RESOURCE = resource_from(
    "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: web}\n"
    "spec: {group: front, type: service, unit: nginx}\n"
)
