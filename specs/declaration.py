"""Functions that declare a model's field with its description, default and impact.

The impact says what a change of the field restarts. Each function is named after the impact that it
declares. `explain`, the JSON Schema and the reference pages show these declarations.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, Protocol, TypedDict, TypeVar, Unpack, overload

from pydantic import Field, JsonValue

from specs.scalars import Impact

T = TypeVar("T")


class Details(TypedDict, total=False):
    """Optional arguments of a field. All but the first four are as in pydantic's `Field`."""

    example: JsonValue
    """As a user writes it. Needed only if the default is no good example."""
    default_text: str
    """Shown instead of the default value."""
    format: str
    """Format of the text, for the JSON Schema only."""
    key: str
    """The key in YAML and JSON, if it is not the name in camelCase."""

    ge: float
    gt: float
    le: float
    lt: float
    min_length: int
    max_length: int
    pattern: str
    repr: bool
    validate_default: bool


_SHOWN = ("example", "default_text", "format")


class Declare(Protocol):
    """A function that declares a field of a `Model`.

    A field without `default` or `default_factory` is required. Pass `default=` as a keyword,
    because type checkers recognise an optional field by that keyword.
    """

    @overload
    def __call__(self, description: str, *, default: T, **details: Unpack[Details]) -> T: ...
    @overload
    def __call__(
        self, description: str, *, default_factory: Callable[[], T], **details: Unpack[Details]
    ) -> T: ...
    @overload
    def __call__(self, description: str, **details: Unpack[Details]) -> Any: ...


def field(description: str, *, impact: Impact, **details: Any) -> Any:
    """Declare a field whose impact is only known at run time.

    For all other fields, use the function in this module that is named after the impact.
    """
    shown: dict[str, JsonValue] = {"impact": impact}
    shown |= {name: details.pop(name) for name in _SHOWN if name in details}
    if "key" in details:
        details["alias"] = details.pop("key")
    return Field(description=description, json_schema_extra=shown, **details)


live_field: Declare = partial(field, impact="none")
"""A change takes effect at once, without a restart."""
monitor_field: Declare = partial(field, impact="monitor")
"""A change restarts the monitor."""
resource_field: Declare = partial(field, impact="resource")
"""A change restarts the resource."""
group_field: Declare = partial(field, impact="group")
"""A change may stop the group and start it elsewhere."""
server_field: Declare = partial(field, impact="server")
"""A change may stop all that runs on the server."""
