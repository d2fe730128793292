"""Fails when an external monitoring system reports a failure."""

from typing import Annotated, ClassVar, Literal

from pydantic import Field

from reconciler.plugin import MonitorType, Site, type_field
from reconciler.ports.probes import Sample
from specs.declaration import monitor_field
from specs.scalars import Duration


class External(MonitorType):
    """Fails while a failure reported by an external system is active. It runs no probes.

    Report a failure with `clusterctl event post --monitor NAME`, or with `POST /events` of a
    Listener. The first recovery step follows at once. Further steps follow according to `interval`
    and `retry`, until the failure is cleared or expires. When the group moves, the failure does not
    apply on the new server.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: web-outside}
    spec:
      type: external
      target: group/web
      recovery: {restarts: 0, failovers: 1}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("mrw",)
    first_failure_is_sure: ClassVar[bool] = True

    type: Literal["external"] = type_field("external", aliases, impact="monitor")
    expires_after: Annotated[Duration, Field(ge=5, le=30 * 86400)] = monitor_field(
        "Time after which a reported failure expires, unless it is reported again.", default=600.0
    )

    async def sample(self, site: Site) -> Sample:
        return site.posted(site.name)
