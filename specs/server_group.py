"""Defines the kind ServerGroup: servers that belong together, such as one site or one rack."""

from typing import Annotated, ClassVar, Literal

from pydantic import AfterValidator

from specs.declaration import group_field, live_field
from specs.document import Document, Model
from specs.scalars import Name


def listed_once(names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the list of names unchanged. Raises ValueError if it contains a duplicate."""
    seen: set[str] = set()
    for name in names:
        if name in seen:
            raise ValueError(f"{name!r} is listed twice")
        seen.add(name)
    return names


NameList = Annotated[tuple[Name, ...], AfterValidator(listed_once)]


class ServerGroupSpec(Model):
    """The members of the server group."""

    servers: NameList = group_field(
        "Servers of the group, the preferred ones first.", min_length=1, example=["n1", "n2"]
    )


class ServerGroup(Document):
    """A named set of servers, such as one site or rack."""

    KIND: ClassVar[str] = "ServerGroup"

    kind: Literal["ServerGroup"] = live_field("ServerGroup.", default="ServerGroup")
    spec: ServerGroupSpec = group_field("The members of the server group.")
