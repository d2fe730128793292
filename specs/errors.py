"""Defines the problems of a spec set, each with its place. The loader raises them, and the checks
return them."""

import difflib
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

MAX_PROBLEMS = 1000


class Severity(StrEnum):
    ERROR = "error"
    WARNING = "warning"


@dataclass(frozen=True, slots=True)
class SpecProblem:
    """One problem. `line` and `column` count from 1; line 0 means the whole file."""

    file: str
    line: int
    column: int
    path: str
    message: str
    code: str
    severity: Severity = Severity.ERROR

    def __str__(self) -> str:
        place = f"{self.file}:{self.line}:{self.column}" if self.line else self.file
        where = f"{self.path}: " if self.path else ""
        mark = "warning: " if self.severity is Severity.WARNING else ""
        line = f"{place}  {mark}{where}{self.message} [{self.code}]"
        # Keys and names may hold anything; a terminal gets printable text on one line.
        return "".join(char if char.isprintable() else "?" for char in line)


class SpecError(Exception):
    """A mistake in something that a user wrote. `problems` has at least one; `str` has one a
    line."""

    def __init__(self, *problems: SpecProblem) -> None:
        super().__init__(*problems)
        self.problems = problems

    def __str__(self) -> str:
        return "\n".join(str(problem) for problem in self.problems)


class SpecErrors(SpecError):
    """All errors of a whole set, in order of file and line."""


class UnknownTopic(SpecError, LookupError):
    """`schema` or `explain` was asked about something that does not exist."""


def nearest(word: str, known: Iterable[str]) -> str:
    """Return `, did you mean 'address'?`, or "" if no known word is similar."""
    candidates = {name.lower(): name for name in known}
    given = word[:80].lower()
    match = difflib.get_close_matches(given, candidates, n=1, cutoff=0.6)
    if not match and len(given) >= 3:
        match = sorted(name for name in candidates if name.startswith(given))[:1]
    return f", did you mean {candidates[match[0]]!r}?" if match else ""


def suggestion(word: str, known: Iterable[str], label: str = "known") -> str:
    """Return the nearest known word, or all of them if there are few: `; known: a, b`."""
    words = list(known)
    if (near := nearest(word, words)) or not 0 < len(words) <= _MOST_LISTED:
        return near
    return f"; {label}: {', '.join(words)}"


_MOST_LISTED = 20

CODES: dict[str, str] = {
    "E0001": "a file cannot be read",
    "E0002": "a file or document is too large",
    "E0003": "a file is not UTF-8 text",
    "E0004": "a document is not YAML",
    "E0005": "a key is given twice",
    "E0006": "a document is nested too deeply",
    "E0007": "an alias refers to nothing, or aliases expand to too much",
    "E0008": "YAML without a place in a spec: tags, directives, merge keys, keys other than text",
    "E0009": "no object was found",
    "E0010": "there are too many problems to list",
    "E0101": "unknown apiVersion or kind, or no object at all",
    "E0102": "unknown key",
    "E0103": "a required key is missing",
    "E0104": "a value has the wrong type",
    "E0105": "a value is not allowed",
    "E0106": "unknown type of resource, monitor or fence device",
    "E0107": "two objects have the same kind and name",
    "E0110": "`schema` or `explain` was asked for an unknown topic",
    "E0201": "a name refers to no object",
    "E0202": "resources depend on each other in a circle",
    "E0203": "a resource depends on a resource of another group",
    "E0204": "not exactly one Cluster",
    "E0205": "no server may run the group",
    "E0206": "a monitor would never probe",
    "E0207": "a monitor of another type of resource",
    "E0208": "relations between groups contradict each other",
    "E0209": "groups wait for each other, or follow each other, in a circle",
    "E0290": "more objects of a kind than a cluster may have",
    "E0301": "an address is used twice",
    "E0302": "an address is outside the network it is declared in",
    "E0303": "a server has an address in a network that the Cluster does not have",
    "E0304": "an address is outside every network of a server that may run the group",
    "E0305": "two networks overlap",
    "E0306": "two resources use the same disk or directory",
    "E0307": "a hybrid disk does not fit its group",
    "E0308": "a mirror without exactly two servers",
    "E0309": "two resources use the same port",
    "E0310": "the servers of a mirror have no network in common",
    "E0311": "a mirror's own file lies on the disk that it is",
    "E0312": "a device or directory that is used by something else on a server",
    "E0313": "a device that is too small",
    "E0314": "volumes that do not fit their disk",
    "E0315": "a change that would move or shrink a volume with data",
    "E0316": "a mirror that cannot grow now",
    "E0317": "an address or interface that cannot work",
    "E0318": "a fence device that would end another server",
    "E0319": "a mirror that was built with another engine",
    "E0330": "a change after which a mirror's data could not be served",
    "E0331": "existing data that cannot be mirrored as specified",
    "E0401": "timings that contradict each other",
    "E0402": "no network carries heartbeats",
    "E0403": "a heartbeat path that cannot work",
    "E0502": "a proof that this group cannot rest on",
    "W0001": "a file in a directory looks like a spec, but is not read",
    "W0003": "comments or annotations in an old code page",
    "W0303": "a server has no address in a network",
    "W0319": "a mirror that was built with another engine",
    "W0401": "timings that work but are unwise",
    "W0402": "a device name that may change",
    "W0601": "the number of servers weakens the quorum",
    "W0602": "a server cannot be fenced",
    "W0603": "a group has no resources",
    "W0604": "heartbeats travel on one network only",
    "W0605": "a proof that will not come from every server",
    "W0606": "a probe may take much longer than its interval",
    "W0607": "a group that may run twice",
    "W0608": "a hybrid disk with a server group of one server",
    "W0609": "asynchronous mirrors that are not of the same moment",
    "W0610": "a queue that holds more than the disk",
    "W0611": "nothing is known of a device",
    "W0612": "there may not be room enough",
    "W0613": "a watchdog that takes no such time-out",
    "W0614": "a disk whose file system nobody may make",
    "W0615": "a character of a text program where a program gets it",
    "W0618": "a group that cannot follow the one that it must be with to each of its servers",
    "W0619": "a resource that is stopped for a move although it could go on running",
    "W0621": "a monitor of something that its resource does not have",
    "W0616": "a server that is found off proves nothing",
    "W0617": "no fence level switches the power of a server",
    "W0625": "a secret that everybody can read",
    "W0626": "nothing is known of a resource agent",
    "W0627": "a time-out that is shorter than a resource agent advises",
    "W0628": "something is missing on a server that may run the group",
    "W0629": "a server did not say whether something is missing there",
    "W0645": "a server can start the resource, but cannot control all of it",
    "W0646": "a user has different numeric IDs on servers that share files",
    "W0652": "a stop timeout below the time that the last stop took",
    "W0640": "what a mirror does to the data that is on its disks",
    "W0641": "a mount that will hide existing files",
    "W0665": "a monitor relies on a default that is often wrong",
    "W0660": "data that should follow a group are on none of its disks",
}
"""The meaning of each code, which never changes. Codes with `W` are warnings."""
