"""Setup that `test_conformance.py` shares with other tests."""

import inspect
import re

from reconciler.plugin import ResourceType
from specs.resource import Resource
from tests.support.resources.places import resource_from


def example_of(found: type[ResourceType]) -> Resource:
    blocks = re.findall(r"```yaml\n(.*?)```", inspect.getdoc(found) or "", re.DOTALL)
    assert len(blocks) == 1, f"the docstring of {found.__name__} must hold one YAML example"
    return resource_from(blocks[0])
