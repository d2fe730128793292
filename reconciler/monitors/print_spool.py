"""Checks that the print queues of a group are served."""

from typing import ClassVar, Literal

from reconciler.monitors._of_resource import OfResource
from reconciler.plugin import type_field


class PrintSpool(OfResource):
    """Checks that the cupsd of a `print-spool` answers, and has every printer of the spec.

    A printer that is paused or refuses jobs is a warning, because no other server would print on it
    either. It probes at once when cupsd ends.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: office-queues-check}
    spec:
      type: print-spool
      target: resource/office-queues
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("spoolw",)
    watches: ClassVar[str] = "print-spool"

    type: Literal["print-spool"] = type_field("print-spool", aliases, impact="monitor")
