"""Defines where files are on a server, and how they are written.

Each file is written to a temporary file beside its target and renamed, so an interrupted init or
join leaves either the old file or the new one. Secrets have mode 0600 from their first byte.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from reconciler.files import replace_file

ENROLMENT_PORT = 7401
CLIENT_PORT = 2379
PEER_PORT = 2380
WITNESSES = "clusterctl-witness"


class BootstrapError(Exception):
    """An error that the operator must fix.

    The message is one sentence that includes the next step.
    """


@dataclass(frozen=True, slots=True)
class Layout:
    """All paths of one server. `root` is / except in tests.

    `witness_of` names the cluster if the server is a witness. One machine can be the witness of
    several clusters, so each has its own directories.
    """

    root: Path = Path("/")
    witness_of: str = ""

    @property
    def _folder(self) -> str:
        return f"{WITNESSES}/{self.witness_of}" if self.witness_of else "clusterctl"

    @property
    def configuration(self) -> Path:
        return self.root / "etc" / self._folder

    @property
    def pki(self) -> Path:
        return self.configuration / "pki"

    @property
    def secrets(self) -> Path:
        return self.configuration / "secrets"

    @property
    def agent_config(self) -> Path:
        return self.configuration / "agent.yaml"

    @property
    def etcd_config(self) -> Path:
        return self.configuration / "etcd.yaml"

    @property
    def etcd_before_restart(self) -> Path:
        return self.configuration / "etcd-before-restart.yaml"

    @property
    def cluster_key(self) -> Path:
        return self.configuration / "cluster.key"

    @property
    def cluster_facts(self) -> Path:
        return self.configuration / "cluster.json"

    @property
    def context(self) -> Path:
        return self.configuration / "context.yaml"

    @property
    def state(self) -> Path:
        return self.root / "var/lib" / self._folder

    @property
    def run(self) -> Path:
        return self.root / "run" / self._folder

    @property
    def etcd_data(self) -> Path:
        return self.state / "etcd"

    @property
    def retired_certificate(self) -> Path:
        """The agent's certificate from before a CA rotation, to test that it is refused."""
        return self.pki / "agent.retired"

    def certificate(self, name: str) -> Path:
        return self.pki / f"{name}.crt"

    def key(self, name: str) -> Path:
        return self.pki / f"{name}.key"

    def witnesses(self) -> list["Layout"]:
        """Return the layouts of this machine's witnesses, even if they have not joined yet."""
        found = sorted((self.root / "etc" / WITNESSES).glob("*/"))
        return [Layout(self.root, directory.name) for directory in found]

    def of_cluster(self, cluster: str | None) -> "Layout":
        """Return the layout that a command on this machine refers to. Raises `BootstrapError`."""
        if self.agent_config.exists():
            return self
        witnesses = [each for each in self.witnesses() if each.agent_config.exists()]
        chosen = [each for each in witnesses if cluster in (None, each.witness_of)]
        if witnesses and len(chosen) != 1:
            names = ", ".join(each.witness_of for each in witnesses)
            raise BootstrapError(
                f"this machine is a witness of {names}: name one of them with --cluster"
            )
        return chosen[0] if chosen else self

    def prepare(self) -> None:
        """Create the directories, accessible to root only."""
        for directory in (self.configuration, self.pki, self.secrets, self.state):
            try:
                directory.mkdir(parents=True, exist_ok=True, mode=0o700)
            except OSError as error:
                raise BootstrapError(
                    f"{directory} cannot be created: {error.strerror}; run this as root"
                ) from error
        # etcd refuses to start with a data directory that others may read
        self.etcd_data.mkdir(exist_ok=True, mode=0o700)


def write_file(path: Path, data: bytes | str) -> None:
    """Replace `path` durably and atomically, with mode 0600."""
    replace_file(path, data, durable=True)


def read_file(path: Path, purpose: str) -> bytes:
    """Return the content of a file that must exist. `purpose` names it in the error."""
    try:
        return path.read_bytes()
    except OSError as error:
        raise BootstrapError(f"{purpose} {path} cannot be read: {error.strerror}") from error


def context_text(cluster: str, endpoints: Sequence[str], pki: Path) -> str:
    """Return a context file, which names the cluster for clusterctl.

    Its paths are relative to the file.
    """
    lines = ["apiVersion: clusterctl/v1", "kind: Context", f"cluster: {cluster}", "endpoints:"]
    lines += [f"  - {endpoint}" for endpoint in endpoints]
    lines += [f"ca: {pki / 'ca.crt'}", f"cert: {pki / 'admin.crt'}", f"key: {pki / 'admin.key'}"]
    return "\n".join(lines) + "\n"
