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

    The kernel wakes it when a link changes. A restart brings no link back, so `down` and `timeout`
    fail over without one. With `timing: always` the group also avoids servers whose link is down.
    Where the interface has different names, write one monitor for each name, with `servers`.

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
        "Mbit/s below which the link is `degraded`.", default=None, ge=1, example=1000
    )
    min_members: int | None = monitor_field(
        "Working members below which a bond is `down`. Any lost member makes it `degraded`.",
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
