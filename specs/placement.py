"""Defines the rules by which a group selects servers by label or attribute."""

import math
from collections.abc import Mapping
from typing import Literal, Self

from pydantic import model_validator

from specs.declaration import live_field
from specs.document import LabelKey, Model


class PlacementRule(Model):
    """A condition on one label or attribute of a server. Without a test, it only has to be set."""

    label: LabelKey | None = live_field(
        "Label in the Server's `metadata.labels`. Set either `label` or `attribute`.",
        default=None,
        example="zone",
    )
    attribute: LabelKey | None = live_field(
        "Server attribute that a resource agent sets with `attrd_updater` or `crm_attribute`.",
        default=None,
        example="pingd",
    )
    values: tuple[str, ...] | None = live_field(
        "The value must be one of these.", default=None, min_length=1, example=["a", "b"]
    )
    not_values: tuple[str, ...] | None = live_field(
        "The value must be none of these. A server without a value passes this test.",
        default=None,
        min_length=1,
        example=["c"],
    )
    at_least: float | None = live_field(
        "The value must be a number, and at least this.", default=None, example=1
    )
    rule: Literal["require", "prefer"] = live_field(
        "require: the group starts only on a matching server, and moves to one when its own no "
        "longer matches; prefer: matching servers come first.",
        default="require",
    )

    @model_validator(mode="after")
    def _one_subject_and_test(self) -> Self:
        if (self.label is None) == (self.attribute is None):
            raise ValueError("give either label or attribute")
        if sum(test is not None for test in (self.values, self.not_values, self.at_least)) > 1:
            raise ValueError("give only one of values, notValues and atLeast; add another rule")
        return self

    def mismatch(self, labels: Mapping[str, str], attributes: Mapping[str, str]) -> str | None:
        """Explain why a server with these labels and attributes does not match; None if it does."""
        name = self.label or self.attribute or ""
        subject = f"{'label' if self.label else 'attribute'} {name}"
        value = (labels if self.label else attributes).get(name)
        if self.not_values is not None:
            return f"{subject} is {value}" if value in self.not_values else None
        if value is None:
            return f"{subject} is not set"
        if self.values is not None and value not in self.values:
            return f"{subject} is {value}, not {' or '.join(self.values)}"
        if self.at_least is not None and not number_of(value) >= self.at_least:
            return f"{subject} is {value}, not at least {self.at_least:g}"
        return None


def number_of(text: str) -> float:
    """Return the number in an attribute, such as `10` or `-INFINITY`; NaN if there is none."""
    try:
        return float(text)
    except ValueError:
        return math.nan
