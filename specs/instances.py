"""Names the objects that are derived for resources that run on every server of their group.

For the group `db`, server n1 gets the group `db@n1` with the resource `pg@n1`. Users' names cannot
contain `@`, so these never collide with them.
"""

import re
from collections.abc import Iterable
from typing import Literal

Runs = Literal["once", "everywhere", "primary-replica", "all-primary"]

ONCE: Runs = "once"
EVERYWHERE: Runs = "everywhere"
PRIMARY_REPLICA: Runs = "primary-replica"
ALL_PRIMARY: Runs = "all-primary"
PROMOTABLE = (PRIMARY_REPLICA, ALL_PRIMARY)

_AT, _ACTION = "@", "+"


def instance_name(name: str, server: str) -> str:
    return f"{name}{_AT}{server}"


def is_instance(name: str) -> bool:
    return _AT in name


def plain_name(name: str) -> str:
    """Return the name that the user gave to a group or resource."""
    return name.partition(_AT)[0]


def server_of(name: str) -> str:
    """Return the server of a derived group or resource; "" for any other name."""
    return without_action(name).partition(_AT)[2]


def action_name(resource: str, number: int) -> str:
    """Return the name of a process supervisor for an instance's action, such as `promote`."""
    return f"{resource}{_ACTION}{number}"


def action_names(resource: str, supervisors: Iterable[str]) -> list[str]:
    return [name for name in supervisors if name.startswith(f"{resource}{_ACTION}")]


def without_action(supervisor: str) -> str:
    """Return the resource that a process supervisor belongs to."""
    return supervisor.partition(_ACTION)[0]


def group_in_words(name: str) -> str:
    """Return how a message names a group, which may be derived."""
    return f"the instance of group {plain_name(name)}" if is_instance(name) else f"group {name}"


def in_plain_names(text: str, server: str) -> str:
    """Return a message without the suffix of the server's derived names."""
    return re.sub(rf"(?<=\w)@{re.escape(server)}(?![\w-]|\.\w)", "", text)
