"""Reads and writes the agent's configuration file, /etc/clusterctl/agent.yaml.

Unknown fields are refused, and errors name the file and line. `clusterctl cluster init` and `join`
write the file, and the agent reads it at its start.
"""

from pathlib import Path
from typing import Annotated, Literal

from pydantic import Field

from specs.declaration import server_field
from specs.document import Model
from specs.errors import SpecErrors, SpecProblem
from specs.loading.load import load_one
from specs.loading.sources import Source
from specs.scalars import Name, Port

DEFAULT_CONFIG = Path("/etc/clusterctl/agent.yaml")
SIZE_LIMIT = 64 * 1024

Endpoint = Annotated[str, Field(pattern=r"^https?://[^/\s]+:[0-9]{1,5}$")]


class AgentConfig(Model):
    """What an agent must know before it can read the cluster's specs from the store."""

    api_version: Literal["clusterctl/v1"] = server_field(
        "Version of this file's format.", default="clusterctl/v1"
    )
    kind: Literal["AgentConfig"] = server_field("AgentConfig.", default="AgentConfig")
    cluster: Name = server_field("Name of the cluster.")
    server: Name = server_field("Name of this server.")
    endpoints: tuple[Endpoint, ...] = server_field(
        "URLs of the etcd members, the local one first.", min_length=1
    )
    pki_directory: Path = server_field(
        "Directory of ca.crt, agent.crt and agent.key.", default=Path("/etc/clusterctl/pki")
    )
    state_directory: Path = server_field(
        "Directory for state that survives a reboot.", default=Path("/var/lib/clusterctl")
    )
    run_directory: Path = server_field(
        "Directory for state that a reboot must clear.", default=Path("/run/clusterctl")
    )
    cluster_key_file: Path = server_field(
        "File with the keys that sign heartbeats.", default=Path("/etc/clusterctl/cluster.key")
    )
    heartbeat_port: Port = server_field("UDP port of the heartbeats.", default=7400)
    boot_id_file: Path = server_field(
        "File with the random ID of the current boot.", default=Path("/run/clusterctl/boot-id")
    )

    @property
    def ca_file(self) -> Path:
        return self.pki_directory / "ca.crt"

    @property
    def certificate_file(self) -> Path:
        return self.pki_directory / "agent.crt"

    @property
    def key_file(self) -> Path:
        return self.pki_directory / "agent.key"


def load_config(path: Path) -> AgentConfig:
    """Read and validate `path`; raises `SpecErrors` with one `file:line` per problem."""
    try:
        data = path.read_bytes()
    except OSError as error:
        raise _errors(path, f"cannot be read: {error.strerror}") from error
    if len(data) > SIZE_LIMIT:
        raise _errors(path, f"is larger than {SIZE_LIMIT} bytes", "E0002")
    return load_one(Source(str(path), data), AgentConfig)


def dump_config(config: AgentConfig) -> str:
    """Return the text of the configuration file, with every default filled in."""
    lines = []
    for name, value in config.to_json().items():
        if isinstance(value, list):
            lines.append(f"{name}:")
            lines.extend(f"  - {item}" for item in value)
        else:
            lines.append(f"{name}: {value}")
    return "\n".join(lines) + "\n"


def _errors(path: Path, message: str, code: str = "E0001") -> SpecErrors:
    return SpecErrors(SpecProblem(str(path), 0, 0, "", message, code))
