"""The advice for a unit that starts at boot names a step that ends that."""

import pytest

from reconciler.ports.units import Obstacle, UnitObstacle
from reconciler.resources._unit_advice import refusal


@pytest.mark.parametrize(
    ("unit", "is_generated"), [("postgresql@15-main.service", True), ("nginx.service", False)]
)
def test_debians_postgresql_also_needs_its_start_conf(unit, is_generated):
    text = refusal(unit, UnitObstacle(Obstacle.AT_BOOT, unit), "n1")
    assert text.endswith(f"systemctl disable {unit}")
    assert ("start.conf" in text) == is_generated
