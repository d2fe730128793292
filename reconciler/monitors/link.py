"""Checks that a network interface has a link."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Annotated, ClassVar, Literal

from pydantic import AfterValidator

from reconciler.monitors._results import REACTIONS, Line, Reaction, ResultMonitor
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import Sample
from reconciler.probe.result import Result
from specs.declaration import monitor_field


def _interface(text: str) -> str:
    if len(text.encode()) > 15 or set(text) & set("/: ") or text in (".", ".."):
        raise ValueError(f"{text[:40]!r} is not the name of an interface, such as eth0")
    return text


class Link(ResultMonitor):
    """Checks carrier, speed and bond members of a network interface.

    It probes at once when a link changes. A restart cannot restore a link, so the results `down`
    and `timeout` cause a failover without a restart. With `timing: always` the group also avoids
    servers whose link is down. If the interface's name differs between servers, write one monitor
    for each name, with `servers`.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: web-link}
    spec:
      type: link
      target: group/web
      timing: always
      interface: bond0
      interval: 5s
      timeout: 5s
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("miiw",)

    type: Literal["link"] = type_field("link", aliases, impact="monitor")
    interface: Annotated[Line, AfterValidator(_interface)] = monitor_field(
        "Name of the interface.", example="bond0"
    )
    min_speed: int | None = monitor_field(
        "Minimum speed in Mbit/s. A slower link is `degraded`.", default=None, ge=1, example=1000
    )
    min_members: int | None = monitor_field(
        "Minimum number of working members of a bond. With fewer it is `down`. Any lost member "
        "makes it `degraded`.",
        default=None,
        ge=1,
        example=2,
    )

    def reactions(self) -> Mapping[str, Reaction]:
        return {**REACTIONS, Result.DOWN: "failover", Result.TIMEOUT: "failover"}

    async def sample(self, site: Site) -> Sample:
        settings = {
            "interface": self.interface,
            "speed": self.min_speed,
            "members": self.min_members,
        }
        return replace(await self.probe(site, "link", settings), changed=site.host.network.changed)
