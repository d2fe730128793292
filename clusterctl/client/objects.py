"""Reads names of objects as people type them: `group/web`, `groups`, `sg`, `Resource/web-ip`."""

from collections.abc import Iterable

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure, UsageError
from specs.errors import nearest
from specs.object_ref import ObjectRef

# Kind as in files: (its lower-case names in commands).
KINDS: dict[str, tuple[str, ...]] = {
    "Cluster": ("cluster", "clusters"),
    "Server": ("server", "servers", "srv"),
    "ServerGroup": ("servergroup", "servergroups", "server-group", "server-groups", "sg"),
    "Group": ("group", "groups", "grp"),
    "Resource": ("resource", "resources", "res"),
    "Monitor": ("monitor", "monitors", "mon"),
    "Notifier": ("notifier", "notifiers"),
    "Listener": ("listener", "listeners"),
    "Operation": ("operation", "operations", "op", "ops"),
}
_BY_NAME = {name: kind for kind, names in KINDS.items() for name in names}


Ref = ObjectRef


class NoKind(UsageError):
    """`word` was expected to be a kind, but is not. It may be an object's name without its kind."""

    def __init__(self, word: str, message: str) -> None:
        super().__init__(message)
        self.word = word


def parse_kind(text: str) -> str:
    """Parse a kind as typed, such as `groups`, and return it as spelled in specs.

    Raises `UsageError`.
    """
    kind = _BY_NAME.get(text.lower())
    if kind is None:
        known = [names[0] for names in KINDS.values()]
        hint = nearest(text, _BY_NAME)
        raise NoKind(text, f"no such kind: {text}{hint} (kinds: {', '.join(known)})")
    return kind


def parse_ref(text: str) -> Ref:
    """Parse `KIND/NAME`. Raises `UsageError`."""
    kind, slash, name = text.partition("/")
    if not slash or not name:
        raise NoKind(text, f"{text!r} does not name an object: write KIND/NAME, such as group/web")
    return Ref(parse_kind(kind), name)


def parse_revision(text: str, least: int = 1) -> int:
    """Parse a revision number, `41` or `r41`. Raises `UsageError`.

    Revision 0 stands for the state before the first apply.
    """
    digits = text.removeprefix("r")
    if not digits.isdecimal() or len(digits) > 12 or int(digits) < least:
        raise UsageError(f"{text!r} is not a revision, write it as 41 or r41")
    return int(digits)


def refs_of(names: Iterable[str]) -> list[Ref]:
    """Parse the `Kind/name` entries of a revision's manifest into object references."""
    return sorted(Ref.parse(name) for name in names)


def find_ref(text: str, names: Iterable[str]) -> Ref:
    """Parse `KIND/NAME`, or resolve a name without a kind to the only object with that name.

    Raises `UsageError`.
    """
    if "/" in text:
        return parse_ref(text)
    known = refs_of(names)
    found = [ref for ref in known if ref.name == text]
    if len(found) > 1:
        raise UsageError(f"{text!r} is ambiguous: write {' or '.join(r.short for r in found)}")
    if not found:
        hint = nearest(text, (ref.name for ref in known)) or ": write KIND/NAME, such as group/web"
        raise UsageError(f"{text!r} does not name an object{hint}")
    return found[0]


def no_such(ref: Ref, known: Iterable[Ref]) -> Failure:
    """Return a `Failure` (2) for an object that does not exist, suggesting a similar name."""
    hint = nearest(ref.name, (one.name for one in known if one.kind == ref.kind))
    look = f"clusterctl get {ref.kind.lower()}s"
    return Failure(f"there is no {ref.short}{hint}", ExitCode.USAGE, look)


def parse_selection(words: tuple[str, ...]) -> dict[str, frozenset[str]]:
    """Parse a selection of objects into a set of names for each kind. Raises `UsageError`.

    Examples are `all`, `groups,servers`, `group web db` and `group/web server/n1`. An empty set
    selects all objects of the kind.
    """
    if not words:
        raise UsageError("specify the objects to show, such as all, groups, servers or group/web")
    if words == ("all",):
        return {kind: frozenset() for kind in KINDS if kind != "Operation"}
    if "/" not in words[0]:
        return {parse_kind(word): frozenset(words[1:]) for word in words[0].split(",")}
    refs = [parse_ref(word) for word in words]
    kinds = dict.fromkeys(ref.kind for ref in refs)
    return {kind: frozenset(ref.name for ref in refs if ref.kind == kind) for kind in kinds}
