"""Records instances of resources that run on a server although the cluster did not start them."""

from pydantic import Field

from reconciler.decide.records.base import Record


class FoundStray(Record):
    """An instance of a resource that runs on a server although the cluster did not start it.

    The cluster stops it only if the finding is `certain`. A `likely` finding only blocks the start
    of the resource. `named` means that the resource's own unit, container, domain or DRBD device is
    running on that server. `error` tells why the instance could not be stopped.
    """

    group: str
    detail: str
    certain: bool = True
    likely: bool = False
    named: bool = False
    error: str = ""


class StrayReport(Record):
    """Lists the resources that run on a server although the cluster did not start them.

    The record is stored at status/<server>/strays, and applies to one boot. `found` has the
    instances by resource. `failed` has the error of each resource whose last check gave no answer.

    `pending` lists the groups that were not checked since the agent started or since they were
    paused. `unverified` lists the pending groups that somebody may have started here during a
    pause. All paused groups were checked after the store revision `pause_revision`.

    `local_checks` identifies the status scripts that are known to report only on the server that
    runs them. `revoked_checks` identifies scripts for which this is no longer assumed.
    """

    server: str
    boot_id: str
    version: str = ""
    found: dict[str, FoundStray] = Field(default_factory=dict)
    pending: tuple[str, ...] = ()
    failed: dict[str, str] = Field(default_factory=dict)
    pause_revision: int = 0
    local_checks: dict[str, str] = Field(default_factory=dict)
    revoked_checks: dict[str, str] = Field(default_factory=dict)
    unverified: tuple[str, ...] = ()
