"""Setup that `test_volumes.py` shares with other tests."""

from specs.loading.load import Source, load
from specs.spec_set import SpecSet
from tests.specs.sets import CLUSTER, GROUP, joined, server
from tests.support.resources.places import REGISTRY

SERVERS = [server(number).split("  fencing:")[0] for number in (1, 2, 3)]
PAIR = GROUP.replace("[n1, n2, n3]", "[n1, n2]")
OTHER = PAIR.replace("name: web", "name: db")


def divided(*volumes: str, name: str = "disk", group: str = "web", **more: object) -> str:
    lines = [f"  {key}: {value}" for key, value in more.items()]
    if volumes:
        lines += ["  volumes:", *(f"    - {volume}" for volume in volumes)]
    return "\n".join(
        [
            "apiVersion: clusterctl/v1",
            "kind: Resource",
            f"metadata: {{name: {name}}}",
            "spec:",
            f"  group: {group}",
            "  type: mirror-disk",
            f"  file: /var/lib/{name}.img",
            *lines,
            "",
        ]
    )


def specs_of(*texts: str) -> SpecSet:
    text = joined(CLUSTER, *SERVERS, PAIR, OTHER, *texts)
    return load([Source("web.yaml", text.encode())], REGISTRY)
