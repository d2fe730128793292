"""Runs a user-supplied command as a health check, and evaluates its exit code."""

from typing import Annotated, ClassVar, Literal

from pydantic import Field

from reconciler.plugin import MonitorType, Site, type_field
from reconciler.ports.probes import Sample
from specs.declaration import monitor_field
from specs.program import DEFAULT_PATH, Argument, Command, Directory, ExitCodes, VariableName


class Custom(MonitorType):
    """Runs a command that exits with code 0 while the service is healthy.

    The command runs as a separate process tree. Everything that it started is killed when it exits
    or times out. The end of its output is kept in the monitor's state. A command that writes more
    than 1 MiB has failed. It gets `CLUSTER_MONITOR` and `CLUSTER_SERVER` in its environment, and no
    variables of the agent.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: web-queue}
    spec:
      type: custom
      target: group/web
      command: [/usr/local/bin/queue-is-short, --limit, "100"]
      interval: 20s
      timeout: 5s
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("genw",)

    type: Literal["custom"] = type_field("custom", aliases, impact="monitor")
    command: Command = monitor_field(
        "Program and arguments. They are not passed through a shell.",
        example=["/usr/local/bin/queue-is-short"],
    )
    success_exit_codes: ExitCodes = monitor_field("Exit codes that mean healthy.", default=(0,))
    cwd: Directory = monitor_field("Working directory of the command.", default="/", example="/srv")
    env: dict[VariableName, Argument] = monitor_field(
        "Environment variables. Nothing is inherited from the agent.",
        default_factory=dict,
        repr=False,
        example={"LANG": "C.UTF-8"},
    )
    user: Annotated[str, Field(min_length=1)] | None = monitor_field(
        "User, by name or number, that the command runs as.",
        default=None,
        example="nobody",
        default_text="the agent's user",
    )

    async def sample(self, site: Site) -> Sample:
        cluster = {"CLUSTER_MONITOR": site.name, "CLUSTER_SERVER": site.server}
        settings = {
            "command": list(self.command),
            "environment": {"PATH": DEFAULT_PATH, **self.env, **cluster},
            "directory": self.cwd,
            "user": self.user,
            "success": list(self.success_exit_codes),
        }
        return await site.probes.run("command", settings, self.timeout)
