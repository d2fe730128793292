"""Defines the models that describe the expected effects of an action, such as a move."""

from specs.document import Model


class Effect(Model):
    """The effect of an action on one group, which stops, starts, or both.

    The expected outage is null unless an outage was measured before.
    """

    group: str
    stops_on: str | None = None
    starts_on: str | None = None
    outage_seconds: float | None = None


class ActionPlan(Model):
    """The expected effects of an action.

    `refusal` is a prediction: the coordinator makes the final decision.

    An API client can return `digest` in the request field `agreed`; the action is then refused if
    its plan has changed.
    """

    effects: tuple[Effect, ...] = ()
    notes: tuple[str, ...] = ()
    refusal: str = ""
    next: str = ""
    is_known: bool = True
    needs_password: bool = False
    digest: str = ""
