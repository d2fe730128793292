"""Defines the fields that all kinds share, and the base class of all spec models.

Used by the kind modules here, by resource and fence types, and by the agent's configuration.
"""

from typing import Annotated, Any, ClassVar, Literal, dataclass_transform

from pydantic import AfterValidator, BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel

from specs.declaration import (
    field,
    group_field,
    live_field,
    monitor_field,
    resource_field,
    server_field,
)
from specs.scalars import Name

API_VERSION = "clusterctl/v1"


@dataclass_transform(
    kw_only_default=True,
    frozen_default=True,
    field_specifiers=(
        field,
        live_field,
        monitor_field,
        resource_field,
        group_field,
        server_field,
        Field,
    ),
)
class Model(BaseModel):
    """An immutable model that rejects unknown fields.

    Field names are camelCase in YAML and JSON, and snake_case in Python.
    """

    model_config = ConfigDict(
        frozen=True,
        extra="forbid",
        alias_generator=to_camel,
        populate_by_name=True,
        use_attribute_docstrings=False,
        defer_build=True,  # see `specs.building`
    )

    def to_json(self) -> dict[str, Any]:
        """Return the data as a user would write them, with every default filled in."""
        return self.model_dump(mode="json", by_alias=True, exclude_none=True)


def _label_key(key: str) -> str:
    if not key or len(key) > 253 or key != key.strip() or not key.isprintable():
        raise ValueError(f"{key[:60]!r} is not a label key: expected 1 to 253 printable characters")
    return key


LabelKey = Annotated[str, AfterValidator(_label_key)]


class Metadata(Model):
    """The name of the object, its labels and annotations."""

    name: Name = server_field("Name of the object, unique within its kind.", example="web")
    labels: dict[LabelKey, str] = live_field(
        "Key-value pairs for selecting objects.", default_factory=dict, example={"tier": "front"}
    )
    annotations: dict[LabelKey, str] = live_field(
        "Free-form notes for people and tools; the cluster never reads them.",
        default_factory=dict,
        example={"owner": "web team"},
    )


class Document(Model):
    """One object: `apiVersion`, `kind`, `metadata`, `spec`. The kinds add `kind` and `spec`."""

    KIND: ClassVar[str]

    api_version: Literal["clusterctl/v1"] = live_field(
        "Version of the format.", default="clusterctl/v1"
    )
    kind: str = live_field("Kind of the object.")
    metadata: Metadata = live_field("Name, labels and annotations.")
