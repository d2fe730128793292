"""Records instances of resources that run on a server although the cluster did not start them."""

from pydantic import Field

from reconciler.decide.records.base import Record


class FoundStray(Record):
    """One stray instance. Unless it is `certain`, it is only reported. `error` tells why it could
    not be stopped."""

    group: str
    detail: str
    certain: bool = True
    error: str = ""


class StrayReport(Record):
    """status/<server>/strays: what this boot of the server has `found`, by resource.

    `pending` are groups that it has not checked since its agent started or since they were paused.
    All paused groups were checked after `pause_revision` of the store. `local_checks` identifies
    the status scripts that are known to describe only the server on which they run. `failed` has
    the error of each resource whose last check gave no answer.
    """

    server: str
    boot_id: str
    version: str = ""
    found: dict[str, FoundStray] = Field(default_factory=dict)
    pending: tuple[str, ...] = ()
    failed: dict[str, str] = Field(default_factory=dict)
    pause_revision: int = 0
    local_checks: dict[str, str] = Field(default_factory=dict)
