"""Records instances of resources that run on a server although the cluster did not start them."""

from pydantic import Field

from reconciler.decide.records.base import Record


class FoundStray(Record):
    """One stray instance of a resource.

    It is stopped only if it is `certain`, but one that is `likely` blocks a start. One that is
    `named` surely runs on that server, as a unit, container, domain or DRBD device of the resource.
    `error` tells why it could not be stopped.
    """

    group: str
    detail: str
    certain: bool = True
    likely: bool = False
    named: bool = False
    error: str = ""


class StrayReport(Record):
    """status/<server>/strays: what this boot of the server has `found`, by resource.

    `pending` are groups that it has not checked since its agent started or since they were paused.
    All paused groups were checked after `pause_revision` of the store. `local_checks` identifies
    the status scripts that are known to describe only the server on which they run. `failed` has
    the error of each resource whose last check gave no answer. `unverified` are the pending groups
    that somebody may have started here in a pause. `revoked_checks` are no longer trusted here.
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
