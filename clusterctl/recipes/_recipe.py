"""Defines what a recipe returns, and the options that every recipe has."""

import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import click

if TYPE_CHECKING:
    from clusterctl.recipes._facts import Facts


@dataclass(frozen=True, slots=True)
class Piece:
    """One generated object of a group.

    `about` is the YAML comment above the object. `notes` are the comments above its fields.
    """

    kind: str
    name: str
    spec: Mapping[str, Any]
    about: str = ""
    notes: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Step:
    """A manual preparation step for each server: an explanation, and commands or file content."""

    text: str
    lines: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Recipe:
    """The output of a recipe: a group with all its resources and monitors."""

    about: str
    steps: tuple[Step, ...]
    pieces: tuple[Piece, ...]


@dataclass(frozen=True, slots=True)
class Basics:
    """The options common to all recipes: the group's name, its servers and its address.

    `facts` is a function that queries the cluster when it is first called.
    """

    name: str
    servers: tuple[str, ...]
    address: str
    facts: Callable[[], "Facts"]

    @property
    def host(self) -> str:
        """Return the address without its prefix length."""
        return self.address.partition("/")[0]

    @property
    def url_host(self) -> str:
        """Return the group's address in the form used in a URL."""
        return f"[{self.host}]" if ":" in self.host else self.host

    def named(self, what: str) -> str:
        """Return the full name for one of the group's resources or monitors."""
        return f"{self.name}-{what}"

    def group(self) -> Piece:
        if self.servers:
            return Piece("Group", self.name, {"servers": list(self.servers)}, _PREFERRED)
        return Piece("Group", self.name, {}, _ANY_SERVER)

    def floating_ip(self) -> Piece:
        spec = {"group": self.name, "type": "floating-ip", "address": self.address}
        return Piece("Resource", self.named("address"), spec, "Clients connect to this address.")

    def group_and_address(self) -> list[Piece]:
        return [self.group(), self.floating_ip()] if self.address else [self.group()]

    def service(
        self,
        unit: str,
        what: str,
        about: str,
        notes: Mapping[str, str] | None = None,
        **more: Any,
    ) -> Piece:
        spec = {"group": self.name, "type": "service", "unit": unit, **more}
        return Piece("Resource", self.named(what), spec, about, notes or {})

    def config(self, path: str, *exclude: str) -> Piece:
        """Return the resource that synchronises a configuration file or folder between servers."""
        entry = {"path": path, **({"exclude": list(exclude)} if exclude else {})}
        spec = {"group": self.name, "type": "config-sync", "paths": [entry]}
        return Piece("Resource", self.named("config"), spec, _CONFIG)

    def client_probe(self, target: str, about: str, **probe: Any) -> Piece:
        """Return a monitor that connects like a client, and reports failures without recovery."""
        spec = {
            "type": probe.pop("type", "custom"),
            "target": f"resource/{target}",
            **probe,
            "interval": "30s",
            "recovery": {"restarts": 0, "failovers": 0},
        }
        return Piece("Monitor", self.named("clients"), spec, about, {"recovery": _ONLY_REPORTS})


_CONFIG = (
    "Synchronises the configuration between the servers: edit it on the server that runs the "
    "group. The server on which the group first starts provides the initial version. Another "
    "server gets it when the group starts there; files of its own that differ are first saved in "
    "/var/lib/clusterctl/replaced, and `status` warns."
)
_ONLY_REPORTS = (
    "This monitor only reports failures: a restart or failover would use the same configuration."
)
_PREFERRED = "The preferred server comes first."
_ANY_SERVER = (
    "Every server of the cluster may run this group. To choose some, the preferred one first, "
    "write `spec: {servers: [n1, n2]}`."
)


class Parsed(click.ParamType[str]):
    """A parameter type for text that is validated by one of the spec parsers."""

    def __init__(self, name: str, parse: Callable[[str], object]) -> None:
        self.name = name
        self._parse = parse

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        try:
            return str(self._parse(value))
        except ValueError as error:
            self.fail(str(error), param, ctx)


def _name(text: str) -> str:
    from specs.scalars import parse_name

    return parse_name(text)


def _address(text: str) -> str:
    from specs.scalars import parse_address, parse_interface_address

    return parse_interface_address(text) if "/" in text else parse_address(text)


def _unit(text: str) -> object:
    from specs.unit import unit_name

    return unit_name(text)


NAME = Parsed("name", _name)
ADDRESS = Parsed("address", _address)
UNIT = Parsed("unit", _unit)

Cook = Callable[..., Recipe]


@dataclass(frozen=True, slots=True)
class RecipeCommand:
    """A recipe together with its inputs, `questions`.

    The inputs appear as options of `clusterctl create`, and as form fields in the console.
    """

    cook: Cook
    questions: list[click.Parameter]

    @property
    def name(self) -> str:
        return self.cook.__module__.rpartition(".")[2]

    @property
    def about(self) -> str:
        return (sys.modules[self.cook.__module__].__doc__ or "").partition("\n\n")[0]


def recipe(*, needs_address: bool = True) -> Callable[[Cook], RecipeCommand]:
    """Declare a function as a recipe.

    The function gets the `Basics`, and the options that it declares itself.
    """

    def command_of(cook: Cook) -> RecipeCommand:
        for option in (
            click.option(
                "--server",
                "servers",
                multiple=True,
                type=NAME,
                metavar="NAME",
                help="Server that may run the group. Repeat the option for each server, in order "
                "of preference.",
            ),
            click.option(
                "--address",
                type=ADDRESS,
                required=needs_address,
                metavar="ADDRESS/PREFIX",
                help="Address that moves with the group, such as 10.0.0.9/24.",
            ),
            click.argument("name", type=NAME),
        ):
            cook = option(cook)
        return RecipeCommand(cook, vars(cook)["__click_params__"][::-1])

    return command_of
