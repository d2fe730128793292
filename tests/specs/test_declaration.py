"""A declared field says what a change disturbs, and shows its default as an example."""

from typing import Any

import pytest
from pydantic import Field

from specs.declaration import field, group_field, live_field
from specs.document import Model
from specs.loading.fields import extra_of, impact_of
from specs.resource import ResourceSpec
from specs.scalars import ByteSize, Duration, impact
from specs.schema import explain, json_schema
from tests.specs.catalogue import Catalogue


class Sample(ResourceSpec):
    """All kinds of defaults."""

    needed: int = group_field("Required.")
    wait: Duration = live_field("Time.", default=90.0)
    pause: Duration | None = live_field("Time, or none.", default=30.0)
    size: ByteSize = live_field("Bytes.", default=4 << 20)
    codes: tuple[int, ...] = live_field("Numbers.", default=(0, 3))
    off: bool = live_field("A switch.", default=False)
    other: str = live_field("Has its own example.", default="a", example="b")
    nothing: str | None = live_field("Absent.", default=None)
    empty: tuple[str, ...] = live_field("Empty.", default=())
    old: Duration = Field(
        default=5.0, description="As before.", json_schema_extra=impact("monitor", example="7s")
    )


class Types(Catalogue):
    def resource_model(self, type_or_alias: str) -> type[ResourceSpec] | None:
        return Sample if type_or_alias == "floating-ip" else super().resource_model(type_or_alias)


@pytest.mark.parametrize(
    ("key", "example", "shown"),
    [
        ("needed", None, None),
        ("wait", "90s", "90s"),
        ("pause", "30s", "30s"),
        ("size", "4MiB", "4MiB"),
        ("codes", [0, 3], "[0, 3]"),
        ("off", False, "false"),
        ("other", "b", "b"),
        ("nothing", None, None),
        ("empty", None, None),
        ("old", "7s", "7s"),
    ],
)
def test_a_default_is_an_example_in_the_schema_and_in_explain(
    key: str, example: Any, shown: str | None
) -> None:
    schema = json_schema("resource/floating-ip", Types())["$defs"]["Sample"]["properties"][key]
    assert schema.get("example") == example
    lines = explain(f"resource/floating-ip.{key}", Types()).splitlines()
    assert [line.split(maxsplit=1)[1] for line in lines if line.startswith("  example")] == (
        [] if shown is None else [shown]
    )


def test_both_ways_to_declare_an_impact_are_the_same() -> None:
    assert impact_of(Sample, ("needed",)) == "group"
    assert impact_of(Sample, ("old",)) == "monitor"
    new = live_field("Text.", default=1, example=2, default_text="one")
    old = Field(
        default=1,
        description="Text.",
        json_schema_extra=impact("none", example=2, default_text="one"),
    )
    assert extra_of(new) == extra_of(old)  # type: ignore[arg-type]
    assert repr(new) == repr(old)


def test_a_field_without_an_impact_is_refused() -> None:
    with pytest.raises(TypeError, match="impact"):
        field("Forgotten.", default=1)  # type: ignore[call-overload]


def test_type_checkers_know_required_fields_by_the_declaration() -> None:
    """Without this, leaving out a required field is no error for them."""
    assert live_field in Model.__dataclass_transform__["field_specifiers"]  # type: ignore[attr-defined]
