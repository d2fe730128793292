"""Setup that `test_virtual_machine.py` shares with other tests."""

import json

from specs.resource import Resource
from tests.support.resources.places import resource_from


def machine(**fields: object) -> Resource:
    spec = {"group": "mail", "type": "vm", "memory": "64MiB", **fields}
    document = {
        "apiVersion": "clusterctl/v1",
        "kind": "Resource",
        "metadata": {"name": "mail"},
        "spec": spec,
    }
    return resource_from(json.dumps(document))
