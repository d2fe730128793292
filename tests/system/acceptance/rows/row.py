"""What the suite must know of a workload."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tests.system.acceptance.programs.protocols import Connection, Http

EXISTING = range(1, 21)
"""The numbers that each service holds before the client starts."""


@dataclass(frozen=True, slots=True)
class Repair:
    """What the guide tells an operator to run on a server whose instance shows `symptom`.

    With `only_after`, nobody helps after any other event.
    """

    symptom: str
    script: str
    only_after: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """One workload. Scripts run under `sh -e`, and /srv is storage that all servers share.

    In `install`, `before` and `more_specs`, @SERVERS@ stands for the row's servers, as in `n1 n2`,
    and @SERVERS,@ for `n1,n2`.
    """

    name: str
    """One word. It names the group, and the names of its resources begin with it."""
    host: int
    """The last byte of its address."""
    port: int
    protocol: type[Connection] = Http
    process: str
    """A regular expression for the start of the command line of the process that serves."""
    is_primary: Callable[[Path], bool] | None = None
    """For a row with instances: whether such a process, given as /proc/PID, is the primary.

    The others are ignored. Its server's files are below `root` there. It is asked five times a
    second, from outside the lab, and an `OSError` means no.
    """
    on_all_servers: bool = False
    """Whether it is also installed on a third server, which otherwise only votes."""
    recipe: tuple[str, ...] = ()
    """The recipe of `clusterctl create` and its own options."""
    mirror_mib: int = 0
    more_specs: str = ""
    """YAML that follows what the recipe prints."""
    build: Callable[[Path], None] | None = None
    """Puts files into the shared storage."""
    install: str = ""
    """The recipe's first steps, on each of its servers."""
    before: tuple[str, str] | None = None
    """A node, and the script that creates the existing data there before the first `apply`."""
    after: str = ""
    """Creates the existing data on the owner, for rows that let the recipe format the disk."""
    upgrade: str = ""
    """What an upgrade of its package runs."""
    by_hand: tuple[str, str]
    """What an administrator does during a pause: first on the owner, then on the standby."""
    waits_for_replica: bool = False
    """Whether writes wait as long as no replica runs."""
    repair: Repair | None = None
    """For an agent that does not bring a former primary back by itself."""
    after_restore: str = ""
    """What the last primary's server needs before its start is forced in a restored store."""
    more_columns: tuple[str, ...] = ()
    """Its columns of `ROLE_COLUMNS`."""
    main_process: str = ""
    """For those columns: like `process`, but the main process of any instance."""
    skips: tuple[tuple[str, str], ...] = ()
    """Columns that its lab is not meant to pass, each with the reason."""
    detection_s: float = 45.0
    """How long `status` may stay green: three probes of a recipe's monitor, with their timeouts."""

    @property
    def address(self) -> str:
        return f"10.77.2.{self.host}"


def holds_address(host: int) -> Callable[[Path], bool]:
    """Return an `is_primary` for rows whose instances all serve: only the address is exclusive."""
    return lambda process: f"-- 10.77.2.{host}\n" in (process / "net/fib_trie").read_text()


def write_file(path: str, text: str) -> str:
    return f"cat >{path} <<'END'\n{text.strip()}\nEND\n"


def reconfigure(package: str) -> str:
    """Run the package's real maintainer scripts, as an upgrade does."""
    return f"DEBIAN_FRONTEND=noninteractive dpkg-reconfigure {package}"
